import { ComputeService } from '../compute-service.ts'
import type { MapReduceJob } from '../map-reduce/job-definition.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { PoolWorkload, untilIdle } from './compute.ts'

const byRemainder: MapReduceJob<number, number, number> = {
  map: (value, emit) => emit(value % 10 || 0, value),
  combine: (a, b) => a + b,
}

const byParity: MapReduceJob<[number, number], number, number> = {
  map: ([key, sum], emit) => emit(key % 2, sum),
  reduce: (_, sums, emit) => emit(sums.reduce((a, b) => a + b)),
}

// A simulation workload. Each user is a worker, and runs two jobs, the second on the result of the first. Whichever
// processes die, each number must count exactly once, and a `NaN` must show in its sum.
export class MapReduceWorkload extends PoolWorkload {
  readonly counts = { jobs: 0, repeated: 0, failed: 0 }

  async use(user: User): Promise<void> {
    const compute = new ComputeService(user)
    await compute.work({ tasks: { byRemainder, byParity }, cpu: 2, ttl: user.ttlMs })
    while (!user.isStopping()) {
      const caller = new ComputeService(user)
      // The caller's own disk may fail while it stores the input.
      const isDone = await user.tried(() => this.#sum(user, caller), ['disk-failed', 'no-space'])
      if (isDone === undefined) this.counts.failed++
      await caller.close()
      await user.pause(1_000)
    }
    await untilIdle(user)
    await compute.close()
  }

  async #sum(user: User, compute: ComputeService): Promise<true> {
    const { random } = user
    const inputs = [1, 2, 3].map(() => Array.from({ length: 30 }, () => random.integer(0, 999)))
    if (random.chance(0.3)) inputs[1]?.push(Number.NaN)
    const options = { partitions: 2, attempts: 1_000, cache: random.chance(0.5) }
    const first = await compute.mapReduce('byRemainder', { ...options, inputs })
    await user.rest()
    const second = await compute.mapReduce<number, number>('byParity', { ...options, input: first })
    if (random.chance(0.5)) await first.close()
    await user.rest()
    const actual = (await second.toArray()).join(' ')
    const sumOf = (parity: number): number =>
      inputs.flat().reduce((sum, value) => sum + ((value % 2 || 0) === parity ? value : 0), 0)
    const expected = [0, 1].map((parity) => [parity, sumOf(parity)]).join(' ')
    if (actual !== expected) user.violated('scheduler-rules', `a job gave ${actual} instead of ${expected}`)
    for (const { repeated } of [...first.stages, ...second.stages]) this.counts.repeated += repeated
    this.counts.jobs += 2
    this.rounds++
    return true
  }
}
