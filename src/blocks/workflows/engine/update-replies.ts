// Answers updates from within a run. A reply is an atomic step, so it is sent exactly once. It is also a fact.
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { storedError } from '../../../core/retries/stored-error.ts'
import { refusedUpdate } from '../model/facts.ts'
import { jsonText } from '../model/json-text.ts'
import type { StepRecord } from '../model/run-record.ts'
import { maxValueBytes, updateIdIn, valueIn } from '../model/values.ts'
import type { RunChange, UpdateReply } from '../storage/run-store.ts'
import type { Call } from './calls.ts'
import type { Components } from './components.ts'
import type { Handler } from './handlers.ts'
import type { ReceivedUpdate } from './updates.ts'
import type { Update } from './workflow-context.ts'

type Deps = Pick<Components, 'journal' | 'calls' | 'newActivity' | 'errors'>

/** The ways to answer the update that this step has taken. Only the first call counts. */
export function replyTo(
  { journal, calls, newActivity }: Deps,
  name: string,
  message: StepRecord,
): Omit<Update, 'value'> {
  const { record, lifecycle, world, dialect } = journal
  // A wait that an operator has skipped has no sender.
  const id = updateIdIn(message.result)
  let replied: Promise<void> | undefined
  const send = (reply: UpdateReply): Promise<void> => {
    const untilMs = (): number => world.clock.wallMs() + record.retention.keepMs
    const changes = (): RunChange[] =>
      id === undefined ? [] : [{ do: 'reply', id, reply, untilMs: untilMs() }]
    const begin = ({ step, finish }: Call): Promise<void> => {
      if (reply.error !== undefined) lifecycle.noteStep(message, { isDeclined: true })
      return newActivity(step, { run: () => {}, changes, timeoutMs: Infinity, isAtomic: true })
        .run()
        .then(finish)
    }
    const fact = {
      name: `the reply to "${name}"`,
      value: reply.error === undefined ? valueIn(reply.value) : refusedUpdate,
    }
    return calls.make(`reply to ${name}`, {
      kind: 'step',
      isUnstoppable: true,
      traits: { isInternal: true },
      fact,
      begin,
    })
  }
  return {
    reply: (result) => (replied ??= send({ value: jsonText('the reply', result, maxValueBytes, dialect) })),
    reject: (error) => (replied ??= send({ error: storedError(error) })),
  }
}

/** Wraps the functions that were passed to `workflow.onUpdate`. */
export function updateHandler<Value>(
  deps: Deps,
  name: string,
  handle: (value: Value) => unknown,
  validate: ((value: Value) => unknown) | undefined,
): Handler {
  const valueOf = (update: string | undefined): Value => (valueIn(update) as ReceivedUpdate).value as Value
  const run = async (message: StepRecord): Promise<void> => {
    const answer = replyTo(deps, name, message)
    let result: unknown
    try {
      result = await handle(valueOf(message.result))
    } catch (error) {
      if (!deps.errors.isRefusal(error)) throw error
      return await answer.reject(error)
    }
    await answer.reply(result)
  }
  const check = (update: string | undefined): void => {
    const verdict = validate?.(valueOf(update))
    if (verdict !== undefined && !verdict)
      throw refusal('invalid-argument', 'its validator has refused the value')
    if (!(verdict instanceof Promise)) return
    verdict.catch(() => {})
    throw invalidArgument('validate', 'an async function', 'one that decides at once')
  }
  return { run, validate: validate && check }
}
