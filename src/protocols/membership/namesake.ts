import type { Core } from './core.ts'
import type { Life, SwimMessage } from './types.ts'

/** After this many unanswered pings, the process at an address is presumed dead. */
const maxUnanswered = 2
/** The most addresses to remember. The oldest is evicted. */
const maxAddresses = 16
/** This many claims of this member's name within 60 periods cannot be left over from before a restart. */
const maxClaims = 3

interface PingState {
  seq: number
  atMs: number
  unanswered: number
  /** True if the process has answered, and started later than this one. */
  isJunior: boolean
}

/**
 * Resolves a conflict with another process that uses this member's name: the one that started first stays. Each pings
 * the other directly, and yields only to a fresh answer, since gossip may describe a process that has exited.
 * A process's `life` tells when it started.
 *
 *     newcomer ── ping, its life ──▶ the older process, which pings too and learns that it stays
 *     newcomer ◀── ack, its life ──  the newcomer yields
 */
export class Namesake {
  readonly #core: Core
  readonly #nextSeq: () => number
  readonly #pings = new Map<string, PingState>()
  #lastReported: { readonly address: string; readonly atMs: number } | undefined
  #life: Life | undefined
  #hasYielded = false
  #recentClaims = { count: 0, sinceMs: 0 }

  constructor(core: Core, nextSeq: () => number) {
    this.#core = core
    this.#nextSeq = nextSeq
  }

  /** True once this member has stopped because the other process started first. */
  get hasYielded(): boolean {
    return this.#hasYielded
  }

  /** Handles gossip that this name is at `address`. Repeated claims are reported even if pings get no answer. */
  claimed(address: string): void {
    const { nowMs, options } = this.#core
    this.#ping(address)
    if (nowMs - this.#recentClaims.sinceMs > 60 * options.probeIntervalMs)
      this.#recentClaims = { count: 0, sinceMs: nowMs }
    if (++this.#recentClaims.count === maxClaims) this.#reportConflict(address)
  }

  /** Pings the address, at most once per probe timeout. */
  #ping(address: string): void {
    const { nowMs, options, health } = this.#core
    const ping = this.#pings.get(address)
    if (ping !== undefined && nowMs < ping.atMs + options.probeTimeoutMs) return
    const seq = this.#nextSeq()
    const unanswered = (ping?.unanswered ?? 0) + 1
    this.#pings.delete(address)
    this.#pings.set(address, { seq, atMs: nowMs, unanswered, isJunior: ping?.isJunior ?? false })
    const [oldest] = this.#pings.keys()
    if (this.#pings.size > maxAddresses && oldest !== undefined) this.#pings.delete(oldest)
    const question = { type: 'ping', seq, to: options.id, score: health.score, life: this.#ownLife } as const
    this.#core.sendWith(address, question, [])
  }

  /** Whether a joining member must stay quiet, because the process at `address` may be alive and older. */
  mustWaitFor(address: string): boolean {
    const { nowMs, options } = this.#core
    const ping = this.#pings.get(address)
    if (ping?.isJunior === true) return false
    if (ping !== undefined && ping.unanswered >= maxUnanswered && nowMs >= ping.atMs + options.probeTimeoutMs)
      return false
    this.#ping(address)
    return true
  }

  /** Handles a message from a process that uses this member's name. */
  heard(message: SwimMessage, replyTo: string): void {
    const { self, options, health } = this.#core
    if (self.state === 'left' || replyTo === self.details.address) return
    if (message.type === 'ack') {
      this.#answered(message.seq, message.life, replyTo)
      return
    }
    if (message.type === 'ping' && message.life !== undefined && message.to === options.id) {
      // The ping is this process's own, and came through another of its addresses.
      if (this.#isOwn(message.life)) return
      const answer = { type: 'ack', seq: message.seq, score: health.score, life: this.#ownLife } as const
      this.#core.sendWith(replyTo, answer, [])
      // The other process yields when it gets this answer, and will not reply itself.
      if (isBefore(this.#ownLife, message.life)) this.#reportConflict(replyTo)
    }
    this.#ping(replyTo)
  }

  #answered(seq: number, life: Life | undefined, address: string): void {
    const ping = this.#pings.get(address)
    if (life === undefined || ping?.seq !== seq || ping.unanswered === 0) return
    ping.unanswered = 0
    ping.isJunior = isBefore(this.#ownLife, life)
    if (ping.isJunior) {
      this.#reportConflict(address)
      return
    }
    this.#hasYielded = true
    this.#core.emit({ type: 'conflict', address, yields: true })
  }

  /** Reports a process that should yield, at most once in the time that it may need to do so. */
  #reportConflict(address: string): void {
    const { nowMs, options } = this.#core
    const last = this.#lastReported
    const quietMs = 10 * options.probeIntervalMs
    if (address === last?.address && nowMs < last.atMs + quietMs) return
    this.#lastReported = { address, atMs: nowMs }
    this.#core.emit({ type: 'conflict', address, yields: false })
  }

  #isOwn({ since, draw }: Life): boolean {
    return since === this.#ownLife.since && draw === this.#ownLife.draw
  }

  get #ownLife(): Life {
    const { options, random } = this.#core
    this.#life ??= { since: options.incarnation, draw: random.integer(0, 2 ** 31) }
    return this.#life
  }
}

function isBefore(a: Life, b: Life): boolean {
  return a.since === b.since ? a.draw < b.draw : a.since < b.since
}
