// One name has one role, but may be used on several tables. Nothing names a table reliably across aliases and
// failovers, so a standby whose rows stand still asks for the role, and the holder gives way between two batches.
import { anySignal, LinkedSignal } from '../../../core/base/any-signal.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { followRange } from '../../../core/block/range-follower.ts'
import { holdRole, type Role } from '../../../core/block/role.ts'
import { pause, untilAborted } from '../../../core/contracts/waiting.ts'
import type { Relay } from './relay.ts'

/** Relays whenever this process has the role, until the signal fires. Never rejects. */
export async function relayInTurns(
  role: Role,
  relay: Pick<Relay<unknown>, 'run' | 'firstDue' | 'turnMs'>,
  signal: AbortSignal,
): Promise<void> {
  const { world } = role
  const next = { ...role, key: `${role.key}/next` }
  let request: LinkedSignal | undefined
  let isActive = false
  const ask = async (): Promise<void> => {
    for (let before: string | undefined; !signal.aborted; await pause(world, relay.turnMs, signal)) {
      // An active relay reports a database that is down.
      const first = isActive ? undefined : await relay.firstDue().catch(() => undefined)
      if (isActive || first === undefined || first !== before) request?.abort()
      else if (request?.signal.aborted !== false) {
        const asking = (request = new LinkedSignal([signal])).signal
        void holdRole(next, asking, ({ lost }) =>
          untilAborted(new Promise(() => {}), anySignal([asking, lost])),
        )
      }
      before = first
    }
  }
  const term = async (ended: AbortSignal, isHeld: () => boolean): Promise<void> => {
    // A process that has asked gets a whole turn. Any other has only won the race.
    const untilMs = world.clock.monotonicMs() + (request?.signal.aborted === false ? relay.turnMs : 0)
    let isAsked = false
    const onState = ({ kvs }: { kvs: { size: number } }) => void (isAsked = kvs.size > 0)
    followRange({ ...role, range: prefixRange(next.key), signal: ended, onState }).catch(() => {})
    request?.abort()
    isActive = true
    await relay.run(ended, isHeld, () => isAsked && world.clock.monotonicMs() >= untilMs)
  }
  void ask()
  for (; !signal.aborted; await pause(world, relay.turnMs, signal)) {
    const turn = new LinkedSignal([signal])
    await holdRole(role, turn.signal, async (hold) => {
      const ended = new LinkedSignal([signal, hold.lost])
      await term(ended.signal, () => hold.isHeld).finally(() => ((isActive = false), ended.abort()))
      if (hold.isHeld) turn.abort()
    })
    // Otherwise the store is closed.
    if (!turn.signal.aborted) return
  }
}
