import { AsyncLocalStorage } from 'node:async_hooks'
import { lateModule } from '../../../core/base/late-module.ts'
import type { SimulatedPlace } from '../../../world/simulated-place.ts'
import type { SeededRandom } from '../../../testing/world/seeded-random.ts'
import type { VirtualTimer } from './virtual-timers.ts'

/** A simulated process from one start to its next crash. The replaced globals act on this when its code calls them. */
export interface Life extends SimulatedPlace {
  readonly random: SeededRandom
  /** The monotonic clock at the start. */
  readonly startedMs: number
  /** Pending timers by their number, for `clearTimeout(Number(timer))`. */
  readonly timers: Map<number, VirtualTimer>
  nextTimerId(): number
  fetch(input: string | URL | Request, init?: RequestInit): Promise<Response>
  note(text: string): void
  /** Call it when the process sets a timer, since a fault may strike then. */
  waits(): void
  /** Stands in for `process.exit`. The process is then restarted. */
  exit(code: unknown): void
  /** Fails the run because the code has done real I/O. Returns the error to throw. */
  escaped(what: string, advice: string): Error
}

/** Holds the life of the calling code, across promises. It is empty for the test runner and for other tests. */
export const lives = new AsyncLocalStorage<Life | undefined>()

/** Does real work while the simulation waits. Results arrive in the order of the calls, however long each took. */
export function really<Result>({ world }: Life, work: () => Promise<Result>): Promise<Result> {
  const working = lives.run(undefined, () => lateModule(work))
  working.catch(() => {})
  return new Promise((resolve) => world.timers.immediate(() => resolve(working)))
}
