import { forUpkeep } from '../../core/contracts/beat.ts'
import type { Timer, World } from '../../core/contracts/world.ts'

type Scope = 'global' | 'service'

/** Detects a stale configuration: the store is "silent" once either of its two watches is quiet for `limitMs`. */
export class Silence {
  readonly #world: World
  readonly #limitMs: number
  readonly #onChange: (isSilent: boolean) => void
  readonly #heardMs = new Map<Scope, number>()
  readonly #denied = new Set<Scope>()
  #timer: Timer | undefined
  #isSilent = true
  #isStopped = false

  constructor(world: World, limitMs: number, onChange: (isSilent: boolean) => void) {
    this.#world = forUpkeep(world)
    this.#limitMs = limitMs
    this.#onChange = onChange
  }

  get isSilent(): boolean {
    return this.#isSilent
  }

  /** How long the quieter watch has been quiet. Infinite until both have been heard from. */
  lengthMs(): number {
    if (this.#heardMs.size < 2) return Number.POSITIVE_INFINITY
    return this.#world.clock.monotonicMs() - Math.min(...this.#heardMs.values())
  }

  heard(scope: Scope): void {
    if (this.#isStopped) return
    this.#heardMs.set(scope, this.#world.clock.monotonicMs())
    this.#denied.delete(scope)
    if (this.#denied.size > 0 || this.lengthMs() > this.#limitMs) return
    this.#timer ??= this.#world.timers.after(this.#limitMs, () => this.#checkDeadline())
    this.#setSilent(false)
  }

  /** Records that access to a scope was denied. The store counts as silent until that scope is heard from again. */
  denied(scope: Scope): void {
    this.#denied.add(scope)
    this.#setSilent(true)
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  #checkDeadline(): void {
    const leftMs = this.#limitMs - this.lengthMs()
    this.#timer = leftMs > 0 ? this.#world.timers.after(leftMs, () => this.#checkDeadline()) : undefined
    if (leftMs <= 0) this.#setSilent(true)
  }

  #setSilent(isSilent: boolean): void {
    if (isSilent === this.#isSilent) return
    this.#isSilent = isSilent
    this.#onChange(isSilent)
  }
}
