// The life cycle of an activation (an actor loaded in a host's memory), as a state machine. `Catalog` performs each
// transition's effects, in order. Read-only methods do not change the phase.

export type ActivationPhase =
  /** The state is being loaded or migrated, or the user's `wake` is running. */
  | 'activating'
  | 'idle'
  /** A method is running or unwinding, or a call's receipt is being looked up. */
  | 'running'
  /** The running method has exceeded its timeout, and may have left `memory` in any state. */
  | 'timedOut'
  /** The activation ends after the running method, which has destroyed the actor or ignored its signal. */
  | 'retiring'
  /** The activation runs no more methods, and waits until its writes are stored. */
  | 'deactivating'
  /** The actor could not be activated, and is being destroyed. */
  | 'purging'
  | 'gone'

export type ActivationEvent =
  'activated' | 'purge' | 'start' | 'timeOut' | 'cancel' | 'retire' | 'finish' | 'deactivate'

export type ActivationEffect = 'openMailbox' | 'deactivateWhenStored' | 'evict' | 'runSleep'

interface Transition {
  readonly phase: ActivationPhase
  readonly effects: readonly ActivationEffect[]
}

const to = (phase: ActivationPhase, ...effects: ActivationEffect[]): Transition => ({ phase, effects })
const start = to('running')
const finish = to('idle')
const deactivate = to('gone', 'evict', 'runSleep')
const windDown = to('deactivating', 'deactivateWhenStored')

const transitions: Record<ActivationPhase, Partial<Record<ActivationEvent, Transition>>> = {
  activating: { activated: to('idle', 'openMailbox'), purge: to('purging'), deactivate: to('gone', 'evict') },
  idle: { start, deactivate },
  running: { finish, timeOut: to('timedOut'), retire: to('retiring'), deactivate },
  timedOut: { finish: windDown, cancel: to('running'), retire: to('retiring'), deactivate },
  retiring: { finish: windDown, deactivate },
  deactivating: { deactivate },
  // In the last two phases, an abandoned `wake` may still return. `sleep` must then release its `memory`.
  purging: {
    finish: to('purging', 'deactivateWhenStored'),
    activated: to('purging', 'runSleep'),
    deactivate: to('gone', 'evict'),
  },
  gone: { activated: to('gone', 'runSleep') },
}

export function nextActivation(phase: ActivationPhase, event: ActivationEvent): Transition {
  // Every call makes these two transitions, and a table lookup would slow down reads.
  if (event === 'start' && phase === 'idle') return start
  if (event === 'finish' && phase === 'running') return finish
  return transitions[phase][event] ?? to(phase)
}

export function servesReaders(phase: ActivationPhase): boolean {
  return phase === 'idle' || phase === 'running' || phase === 'timedOut'
}
