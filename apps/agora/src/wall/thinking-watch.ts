import type { Thinking } from './wall-state.ts'

/** A worker's answer to `GET /thinking`. */
export type WorkerThinking = Omit<Thinking, 'turnsPerSecond'> & { readonly turns: number }

const windowMs = 10_000

/** Makes one rate of the workers' counts of turns. */
export class ThinkingWatch {
  current: Thinking | undefined
  readonly #counts = new Map<string, number>()
  #recent: { readonly atMs: number; readonly turns: number }[] = []

  add(worker: string, { turns: count, model, isScripted, budget }: WorkerThinking, atMs: number): void {
    const before = this.#counts.get(worker) ?? count
    this.#counts.set(worker, count)
    // A worker that has started again counts from zero.
    const added = { atMs, turns: count < before ? count : count - before }
    this.#recent = [...this.#recent.filter((each) => each.atMs > atMs - windowMs), added]
    const turns = this.#recent.reduce((sum, each) => sum + each.turns, 0)
    this.current = { model, isScripted, budget, turnsPerSecond: (1_000 * turns) / windowMs }
  }
}
