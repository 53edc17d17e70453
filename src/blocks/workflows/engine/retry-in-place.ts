// A step's backoff usually ends the task, and its retry then replays the function. An agent's function has state that
// a replay loses, such as an MCP session. So for a model's brief failure, the task stays open instead.
import { LinkedSignal } from '../../../core/base/any-signal.ts'
import type { FailureDecision, FailureFacts } from '../model/after-failure.ts'
import type { Components } from './components.ts'

/** The AI SDK obeys a `Retry-After` of up to a minute. A longer outage must not keep the worker's slots. */
const limits = { waitMs: 60_000, failures: 10 }

/** Whether the failure should soon pass by itself. A budget's waiter is not meant: it takes up no worker. */
export function isBrief({ work, hint, nowMs }: FailureFacts, decision: FailureDecision): boolean {
  const { action, report, retryAtMs = Infinity } = decision
  const passes = action === 'retry' && report === 'retrying' && hint.needsRepair !== true
  return passes && retryAtMs - nowMs <= limits.waitMs && work.failures <= limits.failures
}

/** Waits until this wall time, or until the caller's `signal` fires. Returns a function that ends the wait. */
export function waitInPlace(
  { journal, scheduler, task }: Pick<Components, 'journal' | 'scheduler' | 'task'>,
  { untilMs, signal }: { readonly untilMs: number; readonly signal: AbortSignal | undefined },
  onDue: () => void,
): () => void {
  const { runs } = journal.parts
  const watching = new LinkedSignal([scheduler.taskOver.signal])
  let isCancelled = false
  const goOn = (): void => {
    end()
    onDue()
    scheduler.notify()
  }
  const endWait = scheduler.wait(untilMs, goOn, () => !isCancelled && task.mayStay())
  const end = (): void => {
    endWait()
    watching.abort()
  }
  // The job that announces a cancellation waits for this task to end. After a failed read, the next write finds it.
  const check = async (): Promise<void> => {
    isCancelled ||= (await runs.cancellation(journal.path).catch(() => {})) !== undefined
    scheduler.notify()
  }
  runs.listen(journal.path, 'cancel', () => void check(), watching.signal)
  if (signal?.aborted === true) goOn()
  else signal?.addEventListener('abort', goOn, { signal: watching.signal })
  return end
}
