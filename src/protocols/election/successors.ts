import type { RingMessage, RingToken } from './ring.ts'
import type { NodeId } from './types.ts'

export interface SuccessorsOptions {
  readonly id: NodeId
  /** All members, in ring order. */
  readonly members: readonly NodeId[]
  /** A token that is not acknowledged within this time is resent once, and then goes to the next node. */
  readonly replyMsMax: number
  /** How often skipped nodes are probed for recovery. */
  readonly probeMs: number
  send(message: RingMessage): void
  /** Called when a token returns to this node at once, because no other node is up. */
  tokenReturned(token: RingToken): void
}

interface TokenInFlight {
  readonly token: RingToken
  readonly to: NodeId
  readonly tries: number
  readonly sinceMs: number
  readonly endsMs: number
}

const maxTries = 2
/** The most unacknowledged tokens. Beyond it, the oldest is dropped; its election times out and restarts. */
const maxTokensInFlight = 256

/** Forwards a ring election's tokens to the next node that acknowledges them, and skips nodes that do not. */
export class Successors {
  readonly #options: SuccessorsOptions
  /** The other members in ring order, starting with the next. */
  readonly #others: readonly NodeId[]
  readonly #down = new Set<NodeId>()
  readonly #heardMs = new Map<NodeId, number>()
  readonly #inFlight = new Map<number, TokenInFlight>()
  #sequence = 0
  #nextProbeMs = Number.POSITIVE_INFINITY

  constructor(options: SuccessorsOptions) {
    this.#options = options
    const place = options.members.indexOf(options.id)
    this.#others = [...options.members.slice(place + 1), ...options.members.slice(0, place)]
  }

  get nextDeadlineMs(): number {
    let earliestMs = this.#nextProbeMs
    for (const { endsMs } of this.#inFlight.values()) earliestMs = Math.min(earliestMs, endsMs)
    return earliestMs
  }

  /** Tells all other nodes that this one is up, in case they have been skipping it. */
  announce(): void {
    const { id, send } = this.#options
    for (const member of this.#others)
      send({ type: 'probe', from: id, to: member, sequence: ++this.#sequence })
  }

  pass(token: RingToken, nowMs: number): void {
    const next = this.#others.find((member) => !this.#down.has(member))
    if (next === undefined) return this.#options.tokenReturned(token)
    this.#send(token, next, 1, nowMs)
  }

  /** Handles a message, and returns its token, if it has one. */
  receive(message: RingMessage, nowMs: number): RingToken | undefined {
    const { from, sequence } = message
    this.#heardMs.set(from, nowMs)
    if (this.#down.delete(from) && this.#down.size === 0) this.#nextProbeMs = Number.POSITIVE_INFINITY
    if (message.type === 'passed') {
      this.#inFlight.delete(sequence)
      return undefined
    }
    this.#options.send({ type: 'passed', from: this.#options.id, to: from, sequence })
    if (this.#down.size > 0 && this.#nextProbeMs === Number.POSITIVE_INFINITY) this.#nextProbeMs = nowMs
    return message.type === 'pass' ? message.token : undefined
  }

  tick(nowMs: number): void {
    for (const [sequence, inFlight] of [...this.#inFlight]) {
      if (nowMs < inFlight.endsMs || !this.#inFlight.delete(sequence)) continue
      const { token, to, tries, sinceMs } = inFlight
      // A node that restarted after losing the token must not be skipped.
      const heardMs = this.#heardMs.get(to)
      const isUp = heardMs !== undefined && heardMs >= sinceMs
      if (!this.#down.has(to) && (isUp || tries < maxTries)) {
        this.#send(token, to, isUp ? 1 : tries + 1, nowMs)
        continue
      }
      this.#down.add(to)
      this.#nextProbeMs = Math.min(this.#nextProbeMs, nowMs + this.#options.probeMs)
      this.pass(token, nowMs)
    }
    if (nowMs >= this.#nextProbeMs) this.#probe(nowMs)
  }

  /** Probes the skipped nodes up to the next live one, which probes those after it. */
  #probe(nowMs: number): void {
    this.#nextProbeMs = nowMs + this.#options.probeMs
    for (const member of this.#others) {
      if (!this.#down.has(member)) return
      const { id } = this.#options
      this.#options.send({ type: 'probe', from: id, to: member, sequence: ++this.#sequence })
    }
  }

  #send(token: RingToken, to: NodeId, tries: number, nowMs: number): void {
    const sequence = ++this.#sequence
    const endsMs = nowMs + this.#options.replyMsMax
    this.#inFlight.set(sequence, { token, to, tries, sinceMs: nowMs, endsMs })
    const [oldest] = this.#inFlight.keys()
    if (this.#inFlight.size > maxTokensInFlight && oldest !== undefined) this.#inFlight.delete(oldest)
    this.#options.send({ type: 'pass', from: this.#options.id, to, sequence, token })
  }
}
