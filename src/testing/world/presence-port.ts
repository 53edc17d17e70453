import type { OwnPresence, Presence, PresenceCheck } from '../../core/contracts/world.ts'
import type { SimulatedLoop } from './simulated-loop.ts'

/** The signs (markers) that a machine's processes have announced since it booted. A live one has listeners. */
export type MachineSigns = Map<string, Set<() => void> | 'dead'>

/** Implements {@link Presence} in the simulator, by which a process learns that another on its machine has died. */
export class PresencePort implements Presence {
  readonly #loop: SimulatedLoop
  readonly #signs: MachineSigns
  #count = 0

  constructor(loop: SimulatedLoop, signs: MachineSigns) {
    this.#loop = loop
    this.#signs = signs
  }

  async announce(): Promise<OwnPresence> {
    const sign = `${this.#loop.name}/${++this.#count}`
    const listeners = new Set<() => void>()
    const end = (isDead: boolean): void => {
      if (isDead) this.#signs.set(sign, 'dead')
      else this.#signs.delete(sign)
      for (const listener of listeners) listener()
    }
    this.#signs.set(sign, listeners)
    const forgetEnd = this.#loop.onEnd((kind) => end(kind !== 'power'))
    const close = async (): Promise<void> => {
      forgetEnd()
      end(false)
    }
    return { sign, secret: `secret of ${sign}`, close }
  }

  async check(sign: string): Promise<PresenceCheck | undefined> {
    const found = this.#signs.get(sign)
    if (found === undefined) return undefined
    if (found === 'dead') return { secret: `secret of ${sign}` }
    return {
      changed: new Promise((resolve) =>
        found.add(() => this.#loop.dispatchAfter(10, 'close', this, resolve)),
      ),
    }
  }
}
