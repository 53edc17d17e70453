import { AsyncLocalStorage } from 'node:async_hooks'
import { lateModule } from '../../../core/base/late-module.ts'
import type { SimulatedPlace } from '../../../world/simulated-place.ts'
import type { SeededRandom } from '../../../testing/world/seeded-random.ts'
import type { VirtualTimer } from './virtual-timers.ts'

/** One process from a start to the next crash: what the globals mean to its code. */
export interface Life extends SimulatedPlace {
  readonly random: SeededRandom
  /** What the monotonic clock showed at the start. */
  readonly startedMs: number
  /** Pending timers by their number, for `clearTimeout(Number(timer))`. */
  readonly timers: Map<number, VirtualTimer>
  nextTimerId(): number
  fetch(input: string | URL | Request, init?: RequestInit): Promise<Response>
  note(text: string): void
  /** The process has set a timer: a moment at which a fault may strike. */
  waits(): void
  /** `process.exit`: the supervisor starts it again. */
  exit(code: unknown): void
  /** Fails the run, for the code has left the simulation. Returns the error to throw. */
  escaped(what: string, advice: string): Error
}

/** Follows the code of a process through its promises. The test runner and other tests have no life. */
export const lives = new AsyncLocalStorage<Life | undefined>()

/** Does real work while the simulation waits. Results arrive in the order of the calls, however long each took. */
export function really<Result>({ world }: Life, work: () => Promise<Result>): Promise<Result> {
  const working = lives.run(undefined, () => lateModule(work))
  working.catch(() => {})
  return new Promise((resolve) => world.timers.immediate(() => resolve(working)))
}
