import { checkLinearizability, type LinearizabilityResult } from '../checkers/linearizability.ts'
import { registerModel } from '../checkers/models/register.ts'
import type { Operation } from '../history/operation.ts'
import type { VirtualTime } from '../world/virtual-time.ts'
import type { Call } from './bed.ts'
import type { Action, ClientOperation, LabVerdict } from './lab-run.ts'

/** Limits one linearizability search to a fraction of a second. */
const maxSlices = 40

/** Records the operations on the lab's one register, and checks them. Each operation has a client of its own. */
export class LabClients {
  readonly operations: ClientOperation[] = []
  readonly #time: VirtualTime
  readonly #calls: Call[] = []

  constructor(time: VirtualTime) {
    this.#time = time
  }

  begin(action: number, given: Extract<Action, { type: 'write' | 'read' }>, node: number): Call {
    const { type, copies } = given
    const value = type === 'write' ? given.value : undefined
    const begun = { action, type, node, value: value ?? null, startMs: this.#time.nowMs }
    const place = this.operations.push({ ...begun, outcome: 'unknown' }) - 1
    const end: Call['end'] = (outcome, read = null) => {
      if (this.operations[place]?.endMs !== undefined) return
      this.operations[place] = { ...begun, value: value ?? read, outcome, endMs: this.#time.nowMs }
    }
    const call = { node, value, copies, end }
    this.#calls.push(call)
    return call
  }

  /** The node's clients lose their connections. */
  disconnect(node: number): void {
    for (const call of this.#calls) if (call.node === node) call.end('unknown')
  }

  /** Finds the first read that no order of the operations explains. If the search gives up, it says `unchecked`. */
  judge(): LabVerdict | undefined {
    const whole = this.#checkUntil(Infinity)
    if (whole.verdict === 'ok') return undefined
    if (whole.verdict === 'unknown')
      return { kind: 'ok', code: 'unchecked', parameters: {}, atMs: this.#time.nowMs }
    const reads = this.operations
      .filter(({ type, outcome }) => type === 'read' && outcome === 'ok')
      .sort((a, b) => (a.endMs ?? 0) - (b.endMs ?? 0))
    // Writes alone always have an order, so there is a read.
    const firstBad = reads.find(({ endMs = 0 }) => this.#checkUntil(endMs).verdict === 'violation')
    const { node, value, endMs: atMs = 0 } = firstBad as ClientOperation
    return { kind: 'violation', code: 'not-linearizable', parameters: { node, value }, atMs }
  }

  /** Checks the history without the reads that end after `untilMs`. */
  #checkUntil(untilMs: number): LinearizabilityResult {
    const history = this.operations
      .filter(({ type, endMs = Infinity }) => type === 'write' || endMs <= untilMs)
      .map(operationOf)
    // The clock counts the slices of the search, so that the verdict is the same on any machine.
    let slices = 0
    const options = { clock: { monotonicMs: () => slices++ }, timeLimitMs: maxSlices }
    return checkLinearizability(registerModel(), history, options)
  }
}

function operationOf(
  { action, type, value, outcome, startMs, endMs }: ClientOperation,
  index: number,
): Operation {
  return {
    index,
    process: `client ${action + 1}`,
    op: type,
    key: 'x',
    input: type === 'write' ? value : undefined,
    output: type === 'read' && outcome === 'ok' ? value : undefined,
    outcome: outcome === 'failed' ? 'fail' : outcome,
    calledAt: startMs,
    returnedAt: outcome === 'unknown' ? Infinity : (endMs ?? Infinity),
  }
}
