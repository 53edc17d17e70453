import { strict as check } from 'node:assert'
import { pollUntil } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { type BedOf, lacksAbility } from './bed.ts'
import { waitTimeoutMs } from './watched-batches.ts'

/** A case that takes longer has failed. */
const maxCaseMs = 55_000

/** The base of what a conformance case works with: its fixture's clients, clock and faults, and ways to wait. */
export abstract class Stage<Client extends { close(): Promise<void> }> {
  readonly bed: BedOf<Client>
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  /** Unique to this run of the case. */
  protected readonly name: string
  readonly #clients: Client[] = []
  readonly #cleanUps: (() => void)[] = []

  protected constructor(bed: BedOf<Client>) {
    this.bed = bed
    this.world = bed.world
    this.name = `c${Buffer.from(bed.world.random.bytes(6)).toString('hex')}`
  }

  /** Runs one case within the time limit. After a success, a fresh client removes what the case has created. */
  async play(body: (scene: this) => Promise<void>): Promise<void> {
    try {
      await this.#inTime(async () => {
        await this.open()
        await body(this)
        await this.closeAll()
        await this.tidy(await this.open())
      })
    } finally {
      await this.closeAll()
    }
  }

  async open(): Promise<Client> {
    const client = await this.bed.open()
    this.#clients.push(client)
    return client
  }

  async closeAll(): Promise<void> {
    for (const client of this.#clients.splice(0).reverse()) await client.close()
  }

  /** Restarts the server. Unless the clients are kept, they are closed before, and one is opened afterwards. */
  async restart(keepsClients = false): Promise<void> {
    if (this.bed.restart === undefined) throw lacksAbility('restart')
    if (!keepsClients) await this.closeAll()
    await this.bed.restart()
    if (!keepsClients) await this.open()
  }

  async failover(): Promise<void> {
    if (this.bed.failover === undefined) throw lacksAbility('failover')
    await this.bed.failover()
  }

  cut(): void {
    if (this.bed.cut === undefined) throw lacksAbility('cut')
    this.bed.cut()
  }

  /** Cuts all connections several times, with a pause after each. */
  async cutOften(times: number, pauseMs: number): Promise<void> {
    for (let n = 0; n < times; n++) {
      this.cut()
      await this.sleep(pauseMs)
    }
  }

  /** Makes `count` calls, and aborts each one at once, after a microtask, or up to 2.25 ms later. */
  async abortEach(count: number, call: (signal: AbortSignal) => Promise<void>): Promise<void> {
    for (let n = 0; n < count; n++) {
      const controller = new AbortController()
      const calling = call(controller.signal)
      if (n % 3 === 1) await Promise.resolve()
      if (n % 3 === 2) await this.sleep((n % 10) / 4)
      controller.abort()
      await calling
    }
  }

  nowMs(): number {
    return this.world.clock.monotonicMs()
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.world.timers.after(delayMs, resolve))
  }

  /** Polls until the condition holds. */
  async eventually(what: string, condition: () => Promise<boolean>, withinMs = waitTimeoutMs): Promise<void> {
    const isMet = await pollUntil(this.world, condition, { everyMs: 10, timeoutMs: withinMs })
    check.ok(isMet, `within ${withinMs} ms: ${what}`)
  }

  /** Calls `end` when the case is over, however it ends. Use it to stop background work. */
  atEnd(end: () => void): void {
    this.#cleanUps.push(end)
  }

  /** Removes everything that the case has created. */
  protected abstract tidy(client: Client): Promise<void>

  protected clientAt(place: number): Client {
    const client = this.#clients.at(place)
    check.ok(client !== undefined, 'a client is open')
    return client
  }

  async #inTime(body: () => Promise<void>): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      const timer = this.world.timers.after(maxCaseMs, () => {
        reject(new Error(`the conformance case did not finish within ${maxCaseMs} ms`))
      })
      body()
        .finally(() => timer.cancel())
        .then(resolve, reject)
    }).finally(() => {
      for (const end of this.#cleanUps) end()
    })
  }
}
