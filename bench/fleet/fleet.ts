import { BenchProcess } from '../scale/bench-process.ts'
import type { FleetCalls } from './fleet-process.ts'
import type { FleetSide } from './fleet-sides.ts'

/** The processes of one side on one server. */
export class Fleet {
  readonly #side: FleetSide
  readonly #url: string
  readonly #members: BenchProcess<FleetCalls>[] = []

  constructor(side: FleetSide, url: string) {
    this.#side = side
    this.#url = url
  }

  /** Processes open one after the other, since the first creates tables. */
  async growTo(processes: number): Promise<void> {
    while (this.#members.length < processes) {
      const member = new BenchProcess<FleetCalls>(new URL('./fleet-process.js', import.meta.url))
      this.#members.push(member)
      await member.ask('open', { side: this.#side, url: this.#url })
    }
  }

  /** Runs the request in every process. The p99 is that of the slowest. Throws if an operation fails. */
  async run(request: Parameters<FleetCalls['run']>[0]): Promise<{ rate: number; p99Ms: number }> {
    const reports = await Promise.all(this.#members.map((member) => member.ask('run', request)))
    for (const { failure } of reports) if (failure !== undefined) throw new Error(`${this.#side}: ${failure}`)
    return {
      rate: reports.reduce((sum, { operationsPerSecond }) => sum + operationsPerSecond, 0),
      p99Ms: Math.max(...reports.map(({ p99Ms }) => p99Ms)),
    }
  }

  kill(): void {
    for (const member of this.#members.splice(0)) member.kill()
  }
}
