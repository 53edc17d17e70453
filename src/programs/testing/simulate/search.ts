import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { Plan } from './options.ts'
import type { Scenario } from './scenario.ts'
import { type Outcome, runSeed } from './seed-run.ts'

const nextSlot = 0
const endSlot = 1

/** Hands out the seeds of a plan to threads. Shared memory holds the next index, and the index at which to end. */
export class SeedQueue {
  readonly shared: Int32Array

  constructor(shared: Int32Array) {
    this.shared = shared
  }

  static of({ seeds }: Plan): SeedQueue {
    const shared = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT))
    shared[endSlot] = seeds.length
    return new SeedQueue(shared)
  }

  /** The index of the first seed that has failed, or the number of seeds. */
  get end(): number {
    return Atomics.load(this.shared, endSlot)
  }

  take(): number | undefined {
    const index = Atomics.add(this.shared, nextSlot, 1)
    return index < this.end ? index : undefined
  }

  /** Earlier seeds still run to their end, so the same seed is reported with any number of threads. */
  endAt(index: number): void {
    for (let end = this.end; index < end; end = this.end)
      Atomics.compareExchange(this.shared, endSlot, end, index)
  }
}

/** Runs seeds until none is left or one has failed. */
export async function search(
  scenario: Scenario,
  { settings, seeds, replay }: Plan,
  queue: SeedQueue,
  ran: (index: number, outcome: Outcome) => void,
): Promise<void> {
  for (let index = queue.take(); index !== undefined; index = queue.take()) {
    const outcome = await runSeed(scenario, settings, seeds[index] as number, replay?.points)
    if (outcome.failure !== undefined) queue.endAt(index)
    ran(index, outcome)
  }
}

export async function loadScenario(url: string): Promise<Scenario> {
  const { default: scenario } = (await import(/* @vite-ignore */ url)) as { default?: unknown }
  if (typeof scenario === 'function') return scenario as Scenario
  throw invalidArgument('scenario', url, 'a module whose default export is the scenario')
}
