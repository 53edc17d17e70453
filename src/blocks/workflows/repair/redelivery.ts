// A restart forgets steps, among them those that took a signal or an update. Their senders will not send them again, so
// the restart puts the messages back into the inbox.
//
// That takes a commit for each, while the old run is still alive. So each entry names its batch, and only a run that
// lists this batch sees the entry. See `RunInbox`.
import { updatePrefix } from '../commits/run-inbox.ts'
import type { RunRecord, StepRecord } from '../model/run-record.ts'
import { updateIdIn } from '../model/values.ts'
import { ifUnchanged, type RunHead, type RunStore } from '../storage/run-store.ts'
import type { RunParts } from '../commits/run-parts.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { inRounds } from '../../../core/base/in-rounds.ts'

/** Sorts the messages that the steps from index `from` on have taken, oldest first. */
export function forgottenMessages(
  { steps }: RunRecord,
  from: number,
): { redelivered: StepRecord[]; dropped: StepRecord[] } {
  const tookMessage = ({ kind, state, role }: StepRecord): boolean =>
    kind === 'wait' && state === 'done' && role !== 'condition'
  const taken = steps
    .slice(from)
    .filter(tookMessage)
    .sort((a, b) => (a.order ?? Infinity) - (b.order ?? Infinity))
  const isNewToken = (step: StepRecord): boolean =>
    step.token !== undefined &&
    steps.slice(from).some(({ name }) => name === `token for ${givenNameOf(step, steps)}`)
  // The sender of a refused update has acted on that refusal. A new token asks a new question.
  const isDropped = (step: StepRecord): boolean => step.isDeclined === true || isNewToken(step)
  return { redelivered: taken.filter((step) => !isDropped(step)), dropped: taken.filter(isDropped) }
}

/** Puts the messages of these steps into the run's inbox. Calling it again with the same batch adds only new ones. */
export async function stageMessages(
  runs: RunStore,
  { path, record }: RunHead,
  { batch, messages }: { readonly batch: string; readonly messages: readonly StepRecord[] },
  options?: CallOptions,
): Promise<void> {
  await inRounds([...messages.entries()], ([position, step]) => {
    const redelivery = { batch, position, after: step.handles && outcomeBefore(step, record.steps) }
    const { result = '', sentId } = step
    const signal = { signal: signalOf(step, record.steps), value: result, sentId, redelivery }
    return runs.commit(
      { changes: [{ do: 'send', path, id: `again-${batch}-${step.index}`, signal }] },
      options,
    )
  })
}

/** A wait that a resume repeats needs its signal again. The start time 0 marks its receipt as released. Idempotent. */
export async function releaseKeys(
  { runs, world }: RunParts,
  run: RunHead,
  resumed: RunRecord,
): Promise<void> {
  const untilMs = world.clock.wallMs() + run.record.retention.keepMs
  for (const { sentId: id, index } of run.record.steps)
    if (id !== undefined && resumed.steps[index]?.sentId === undefined)
      await runs.commit(ifUnchanged(run, { do: 'receipt', id, untilMs, value: { startMs: 0 } }))
}

/** The name of the last step, sleep or child whose outcome the function had got before this message. */
function outcomeBefore({ order = Infinity }: StepRecord, steps: readonly StepRecord[]): string | undefined {
  const earlier = steps.filter(
    (step) => step.kind !== 'wait' && !step.isLost && (step.order ?? Infinity) < order,
  )
  return earlier.sort((a, b) => (a.order ?? 0) - (b.order ?? 0)).at(-1)?.name
}

function signalOf(step: StepRecord, steps: readonly StepRecord[]): string {
  const prefix = updateIdIn(step.result) === undefined ? '' : updatePrefix
  return step.handles ?? step.token ?? prefix + givenNameOf(step, steps)
}

/** The name that the function gave, without the suffix such as `#2` that marks a repeat. */
function givenNameOf({ name }: StepRecord, steps: readonly StepRecord[]): string {
  const base = name.replace(/#\d+$/, '')
  return steps.some((step) => step.name === base) ? base : name
}
