import { strict as check } from 'node:assert'
import type { World } from '../../core/contracts/world.ts'
import { type BedOf, lacksAbility } from './bed.ts'
import { waitTimeoutMs } from './watched-batches.ts'

/** A case that takes longer has failed: what it waits for does not come. */
const maxCaseMs = 55_000

/** What a case of any contract has of its bed: clients, time, waits and faults. */
export abstract class Stage<Client extends { close(): Promise<void> }> {
  readonly bed: BedOf<Client>
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  /** Unique to this run of the case. */
  protected readonly name: string
  readonly #clients: Client[] = []
  readonly #endings: (() => void)[] = []

  protected constructor(bed: BedOf<Client>) {
    this.bed = bed
    this.world = bed.world
    this.name = `c${Buffer.from(bed.world.random.bytes(6)).toString('hex')}`
  }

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

  /** Ends the server and starts it again. Unless the clients are kept, they are closed before, and one is opened after. */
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

  nowMs(): number {
    return this.world.clock.monotonicMs()
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.world.timers.after(delayMs, resolve)
    })
  }

  /** Until `isSo` says yes, asked again and again. */
  async eventually(what: string, isSo: () => Promise<boolean>, withinMs = waitTimeoutMs): Promise<void> {
    const endMs = this.nowMs() + withinMs
    while (!(await isSo())) {
      check.ok(this.nowMs() < endMs, `within ${withinMs} ms: ${what}`)
      await this.sleep(10)
    }
  }

  /** Calls `end` when the case is over, however it ends: what goes on in the background stops. */
  atEnd(end: () => void): void {
    this.#endings.push(end)
  }

  /** Removes all that the case has made. */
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
      for (const end of this.#endings) end()
    })
  }
}
