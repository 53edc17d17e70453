// The life cycle of an activation. `Catalog` performs the effects, in order. Read-only methods change no phase.

export type ActivationPhase =
  /** Its state is being loaded or migrated, or `wake` is running. */
  | 'activating'
  | 'idle'
  /** A method is running or unwinding, or a call's receipt is being looked up. */
  | 'running'
  /** The running method has exceeded its timeout, and may have left `memory` in any state. */
  | 'timedOut'
  /** It ends with this method, which has destroyed the actor or ignored its signal. */
  | 'retiring'
  /** It runs nothing more, and waits for its writes. */
  | 'deactivating'
  /** It could not be activated, and is being destroyed. */
  | 'purging'
  | 'gone'

export type ActivationEvent =
  | 'activated'
  | 'purge'
  | 'start'
  | 'timeOut'
  | 'cancel'
  | 'retire'
  | 'finish'
  | 'deactivate'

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

const table: Record<ActivationPhase, Partial<Record<ActivationEvent, Transition>>> = {
  activating: { activated: to('idle', 'openMailbox'), purge: to('purging'), deactivate: to('gone', 'evict') },
  idle: { start, deactivate },
  running: { finish, timeOut: to('timedOut'), retire: to('retiring'), deactivate },
  timedOut: { finish: windDown, cancel: to('running'), retire: to('retiring'), deactivate },
  retiring: { finish: windDown, deactivate },
  deactivating: { deactivate },
  // In these two, a `wake` that was given up may still return, and its memory must be released.
  purging: {
    finish: to('purging', 'deactivateWhenStored'),
    activated: to('purging', 'runSleep'),
    deactivate: to('gone', 'evict'),
  },
  gone: { activated: to('gone', 'runSleep') },
}

/** An event without an entry changes nothing. */
export function nextActivation(phase: ActivationPhase, event: ActivationEvent): Transition {
  // Every call takes these two, and a look-up by name would slow down reads.
  if (event === 'start' && phase === 'idle') return start
  if (event === 'finish' && phase === 'running') return finish
  return table[phase][event] ?? to(phase)
}

export function servesReaders(phase: ActivationPhase): boolean {
  return phase === 'idle' || phase === 'running' || phase === 'timedOut'
}
