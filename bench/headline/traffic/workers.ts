import { pause } from '../../../src/core/contracts/waiting.ts'
import type { World } from '../../../src/core/contracts/world.ts'
import { BenchProcess } from '../../scale/bench-process.ts'
import type { WorkerCalls } from './traffic-worker.ts'

type Worker = BenchProcess<WorkerCalls>

/** The worker processes of one run, and what happens to them. */
export class Workers {
  /** When each that ended was told to, or was killed. */
  readonly ends = new Map<string, number>()
  readonly #world: World
  readonly #url: string
  readonly #running = new Map<string, Worker>()

  constructor(world: World, url: string) {
    this.#world = world
    this.#url = url
  }

  async join(id: string): Promise<void> {
    const worker: Worker = new BenchProcess(new URL('./traffic-worker.js', import.meta.url))
    this.#running.set(id, worker)
    await worker.ask('start', { url: this.#url, id })
  }

  async leave(id: string): Promise<void> {
    const worker = this.#end(id)
    await worker.ask('leave', {})
    worker.kill()
  }

  crash(id: string): void {
    this.#end(id).kill()
  }

  async hang(id: string, forMs: number): Promise<void> {
    const [pid] = this.#worker(id).pids
    if (pid === undefined) throw new Error(`the worker ${id} does not run`)
    process.kill(pid, 'SIGSTOP')
    await pause(this.#world, forMs)
    process.kill(pid, 'SIGCONT')
  }

  async slowDown(id: string, options: { readonly delayMs: number; readonly forMs: number }): Promise<void> {
    await this.#worker(id).ask('slowDown', options.delayMs)
    await pause(this.#world, options.forMs)
    await this.#worker(id).ask('slowDown', 0)
  }

  close(): void {
    for (const worker of this.#running.values()) worker.kill()
  }

  #worker(id: string): Worker {
    const worker = this.#running.get(id)
    if (worker === undefined) throw new Error(`there is no worker ${id}`)
    return worker
  }

  #end(id: string): Worker {
    const worker = this.#worker(id)
    this.ends.set(id, this.#world.clock.monotonicMs())
    this.#running.delete(id)
    return worker
  }
}
