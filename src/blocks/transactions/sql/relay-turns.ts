// Decides which process relays an outbox. Each outbox name has one leader, but the name may be used on several
// tables, and nothing identifies a table reliably across aliases and failovers. So a standby whose rows are not being
// sent requests the leader's role, and the leader gives it up between two batches.
import { anySignal, LinkedSignal } from '../../../core/base/any-signal.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { followRange } from '../../../core/block/range-follower.ts'
import { holdRole, type Role } from '../../../core/block/role.ts'
import { pause, untilAborted } from '../../../core/contracts/waiting.ts'
import type { Relay } from './relay.ts'

type TurnRelay = Pick<Relay<unknown>, 'run' | 'firstDue' | 'turnMs'>

/** Relays whenever this process holds the role, until the signal fires. Never rejects. */
export function relayInTurns(role: Role, relay: TurnRelay, signal: AbortSignal): Promise<void> {
  return new RelayTurns(role, relay, signal).run()
}

class RelayTurns {
  readonly #role: Role
  /** A standby asks for a turn by holding this second role. */
  readonly #requestRole: Role
  readonly #relay: TurnRelay
  readonly #signal: AbortSignal
  /** Set while this process asks for a turn. Aborting it withdraws the request. */
  #request: LinkedSignal | undefined
  #isActive = false

  constructor(role: Role, relay: TurnRelay, signal: AbortSignal) {
    this.#role = role
    this.#requestRole = { ...role, key: `${role.key}/next` }
    this.#relay = relay
    this.#signal = signal
  }

  async run(): Promise<void> {
    const signal = this.#signal
    void this.#requestWhileStalled()
    for (; !signal.aborted; await pause(this.#role.world, this.#relay.turnMs, signal)) {
      const turn = new LinkedSignal([signal])
      await holdRole(this.#role, turn.signal, async (hold) => {
        await this.#lead(new LinkedSignal([signal, hold.lost]), () => hold.isHeld)
        if (hold.isHeld) turn.abort()
      })
      // The role was not given up on request, so the store has been closed.
      if (!turn.signal.aborted) return
    }
  }

  /** Asks for a turn while the first due row of this process's table stays the same from one check to the next. */
  async #requestWhileStalled(): Promise<void> {
    const signal = this.#signal
    let previousRow: string | undefined
    for (; !signal.aborted; await pause(this.#role.world, this.#relay.turnMs, signal)) {
      // The active relay reports it if the database is down.
      const firstRow = this.#isActive ? undefined : await this.#relay.firstDue().catch(() => undefined)
      if (this.#isActive || firstRow === undefined || firstRow !== previousRow) this.#withdrawRequest()
      else if (this.#request === undefined) {
        this.#request = new LinkedSignal([signal])
        const asking = this.#request.signal
        const wait = ({ lost }: { readonly lost: AbortSignal }) =>
          untilAborted(new Promise<void>(() => {}), anySignal([asking, lost]))
        void holdRole(this.#requestRole, asking, wait)
      }
      previousRow = firstRow
    }
  }

  /** Relays until `ended` fires or a standby asks. A process that has asked itself keeps the role for a whole turn. */
  async #lead(ended: LinkedSignal, isHeld: () => boolean): Promise<void> {
    const { clock } = this.#role.world
    const untilMs = clock.monotonicMs() + (this.#request === undefined ? 0 : this.#relay.turnMs)
    let isRequested = false
    const onState = ({ kvs }: { kvs: { size: number } }) => void (isRequested = kvs.size > 0)
    const range = prefixRange(this.#requestRole.key)
    followRange({ ...this.#role, range, signal: ended.signal, onState }).catch(() => {})
    this.#withdrawRequest()
    this.#isActive = true
    try {
      await this.#relay.run(ended.signal, isHeld, () => isRequested && clock.monotonicMs() >= untilMs)
    } finally {
      this.#isActive = false
      ended.abort()
    }
  }

  #withdrawRequest(): void {
    this.#request?.abort()
    this.#request = undefined
  }
}
