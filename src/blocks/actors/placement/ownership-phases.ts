// A host's ownership of one partition of actors, as a state machine. `OwnedPartitions` performs the effects.

export type OwnershipPhase =
  /** The host serves new calls, and holds possible repeats until it has read the former owners' receipts. */
  | 'recovering'
  | 'serving'
  /** Nothing starts, because a handover has begun. The handover may still be called off. */
  | 'draining'
  /** Nothing starts, because the host is closing. */
  | 'closed'
  /** The partition has moved. Only actors that are finishing a method remain. */
  | 'released'

export type OwnershipEvent = 'recovered' | 'drain' | 'resume' | 'close' | 'release' | 'lose'

export type OwnershipEffect = 'routeHeldCalls' | 'startDeliveries' | 'forget'

interface Transition {
  readonly phase: OwnershipPhase
  readonly effects: readonly OwnershipEffect[]
}

const to = (phase: OwnershipPhase, ...effects: OwnershipEffect[]): Transition => ({ phase, effects })
const released = to('released', 'forget')

const table: Record<OwnershipPhase, Partial<Record<OwnershipEvent, Transition>>> = {
  recovering: {
    recovered: to('serving', 'routeHeldCalls'),
    close: to('closed', 'routeHeldCalls'),
    lose: to('released', 'forget', 'routeHeldCalls'),
  },
  serving: { drain: to('draining'), close: to('closed'), lose: released },
  draining: {
    resume: to('serving', 'startDeliveries'),
    close: to('closed'),
    release: released,
    lose: released,
  },
  closed: { release: released, lose: released },
  released: {},
}

/** An event without an entry changes nothing. */
export function nextOwnership(phase: OwnershipPhase, event: OwnershipEvent): Transition {
  return table[phase][event] ?? to(phase)
}
