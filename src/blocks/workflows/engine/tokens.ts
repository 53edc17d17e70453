// Implements `workflow.createToken` and `resolveToken`. A token's answer is a signal with an idempotency key. The
// receipt for that key decides between answers, and against the timeout
// (docs/design/workflow-engine.md#tokens-are-signals).
import { digestOf } from '../../../core/block/digest.ts'
import { randomId } from '../../../core/block/names.ts'
import { ifError } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import type { Call } from './calls.ts'
import type { Components } from './components.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { pathOf, placeOf, type RunRecord } from '../model/run-record.ts'
import { changeRun } from '../repair/operator-actions.ts'
import { requireKey } from '../storage/value-coders.ts'
import { sendSignal, sentIdOf } from './signals.ts'
import { valueIn } from '../model/values.ts'

/**
 * The outcome of `resolveToken`.
 *
 * - `accepted`: this answer is stored, and the token's `wait` returns it.
 * - `duplicate`: an earlier answer was accepted.
 * - `too-late`: the token has expired, or its run has ended or is rolling back.
 * - `unknown`: no stored run has this token.
 */
export type TokenOutcome = 'accepted' | 'duplicate' | 'too-late' | 'unknown'

/** The result of the step that creates a token. */
export interface IssuedToken {
  readonly token: string
  readonly expiresAtMs: number
}

type Deps = Pick<Components, 'journal' | 'scheduler' | 'calls' | 'signals'>

const tokenForm = /^[\da-f]{32}([\w-]{1,8192})$/

/** A token is 128 random bits, followed by the path by which any process finds the run. */
export function newToken({ world, path }: Components['journal'], forMs: number): IssuedToken {
  const token = randomId(world, 16) + Buffer.from(path).toString('base64url')
  return { token, expiresAtMs: world.clock.wallMs() + forMs }
}

function pathIn(token: string): string | undefined {
  const path = Buffer.from(tokenForm.exec(token)?.[1] ?? '', 'base64url').toString()
  try {
    const { name, id } = placeOf(path)
    return pathOf(name, id)
  } catch {
    return undefined
  }
}

/** The signal's name and the ids of the receipts. None reveals the token, since a status or the log may show them. */
function namesOf(path: string, token: string) {
  const signal = `token ${digestOf(token).slice(0, 32)}`
  return { signal, used: sentIdOf(path, signal, 'used'), expired: sentIdOf(path, signal, 'expired') }
}

function issuedIn({ steps }: RunRecord, token: string): IssuedToken | undefined {
  // Digests are compared, so that the time of a comparison says nothing about the token.
  const digest = digestOf(token)
  return steps
    .filter(({ isInternal, result }) => isInternal === true && result?.startsWith('{"token":'))
    .map(({ result }) => valueIn(result) as IssuedToken)
    .find((issued) => digestOf(issued.token) === digest)
}

function answeredWait({ steps }: RunRecord, signal: string) {
  return steps.find(({ token, state }) => token === signal && state === 'done')
}

/** `value` is JSON text. */
export async function resolveToken(
  parts: RunParts,
  token: string,
  value: string,
  options?: CallOptions,
): Promise<TokenOutcome> {
  const { runs, world } = parts
  const path = pathIn(token)
  if (path === undefined) return 'unknown'
  const { signal: name, used, expired } = namesOf(path, token)
  const record = (await runs.outline(path, options))?.record
  const issued = record && issuedIn(record, token)
  if (issued && world.clock.wallMs() < issued.expiresAtMs && !answeredWait(record, name)) {
    const { queue } = record.dispatch
    const { startMs } = record.timing
    const answer = { queue, name, value, key: 'used', startMs, keptFromMs: issued.expiresAtMs }
    if ((await sendSignal(parts, path, answer, options).catch(ifError('not-found'))) === 'accepted')
      return 'accepted'
  }
  if (issued && record.status.bug?.expiredWait !== undefined) {
    await requireKey(parts.encryption)
    if (await changeRun(parts, path, options, (run) => run.answerLate(name, value))) return 'accepted'
  }
  // A late answer leaves no receipt, but its wait has failed once.
  const wait = issued && answeredWait((await runs.outline(path, options))?.record ?? record, name)
  if (wait?.failedAt !== undefined) return 'duplicate'
  if (!(await runs.hasReceipt(used))) return issued ? 'too-late' : 'unknown'
  return (await runs.hasReceipt(expired)) ? 'too-late' : 'duplicate'
}

/** The waits for one token. All of them get its one answer. */
export class TokenWaits {
  readonly #deps: Deps
  readonly #expiresAtMs: number
  readonly #names: ReturnType<typeof namesOf>
  readonly #open = new Set<Call>()

  constructor(deps: Deps, { token, expiresAtMs }: IssuedToken) {
    this.#deps = deps
    this.#expiresAtMs = expiresAtMs
    this.#names = namesOf(deps.journal.path, token)
  }

  wait<Value>(name: string, hasDefaultLimit: boolean): Promise<Value> {
    const { lifecycle, record } = this.#deps.journal
    const { signal } = this.#names
    const begin = (call: Call): void => {
      const answered = answeredWait(record, signal)
      this.#open.add(call)
      if (answered) return this.#answer(answered.result)
      lifecycle.startTimer(call.step, this.#expiresAtMs - call.step.atMs)
      this.#listen(call, () => void this.#expire(call))
    }
    return this.#deps.calls.make(name, { kind: 'wait', traits: { token: signal }, hasDefaultLimit, begin })
  }

  #listen(call: Call, onDue: () => void): void {
    const wait = { dueMs: call.step.dueMs, onDue }
    const topic = `signal ${this.#names.signal}`
    call.stop = this.#deps.signals.wait(topic, ({ value }) => this.#answer(value), wait)
  }

  #answer(value = ''): void {
    for (const call of this.#open) {
      if (call.step.state !== 'open') continue
      call.stop?.()
      this.#deps.journal.lifecycle.complete(call.step, value)
      call.finish()
    }
    this.#open.clear()
  }

  /**
   * Writes the receipt, so that no answer can follow. An answer that wrote it first is in the inbox, for the new wait.
   */
  async #expire(call: Call): Promise<void> {
    const { journal, scheduler } = this.#deps
    const { lifecycle, world, record } = journal
    const { used, expired } = this.#names
    const untilMs = world.clock.wallMs() + record.retention.keepMs
    const changes = [used, expired].map((id) => ({ do: 'receipt', id, untilMs }) as const)
    const close = () => journal.parts.runs.commit({ expect: [{ is: 'no-receipt', id: used }], changes })
    await scheduler.track(journal.throughOutage(close))
    if (call.step.state !== 'open') return
    this.#listen(call, () => {
      lifecycle.fail(call.step, { error: 'its token has expired' })
      call.finish()
    })
  }
}
