// Each block under each kind of outage, on real servers: the table of docs/operations/outages.md.
import { afterAll, beforeAll, describe, type ExpectStatic, type TestContext, test } from 'vitest'
import { waitTimeoutMs } from '../../levels/level.ts'
import { scratchFolder } from '../support/scratch-folder.ts'
import { Outside, openShop, type Shop, verdictOf } from './shop.ts'
import { type TroubledStore, troubledStores } from './troubled-stores.ts'

const patience = { timeout: waitTimeoutMs, interval: 500 }
const refused = 'unavailable/none'
const unaffected = {
  readiness: '200',
  'cache hit': 'ok',
  'cache miss': 'ok',
  'cache delete': 'ok',
  configuration: 'pool 10',
  limit: 'admits 5',
}
const healthy = {
  ...unaffected,
  job: 'ok',
  workflow: 'ok',
  message: 'ok',
  actor: 'ok',
  lock: 'ok',
  route: '200',
}
const inOutage = {
  ...unaffected,
  job: refused,
  workflow: refused,
  message: refused,
  actor: refused,
  lock: refused,
  route: '503 with Retry-After',
}

/** One service, and what its callers were told. */
class Scene {
  readonly outside = new Outside()
  readonly #folder = scratchFolder('outage')
  readonly #rounds = new Map<string, Record<string, string>>()
  readonly #url: string
  readonly #name: string
  readonly #context: TestContext
  readonly #expect: ExpectStatic
  #lastMs: Record<string, number> = {}
  shop!: Shop

  constructor(url: string, name: string, context: TestContext) {
    this.#url = url
    this.#name = name.replaceAll(' ', '-')
    this.#context = context
    this.#expect = context.expect
  }

  async open(awaitStore = true): Promise<void> {
    const shop = await openShop(this.#url, this.#name, this.#folder, this.outside, { awaitStore })
    this.#context.onTestFinished(() => shop.althing.close())
    this.shop = shop
  }

  async start(): Promise<void> {
    await this.open()
    await this.shop.althing.config.set(this.#name, { pool: 10 }, { author: 'ada' })
    await this.shop.carts.host()
    await this.until(healthy)
    await this.shop.prices.get('tea')
  }

  /** Calls each block, again and again, until all give these answers. */
  async until(verdicts: object): Promise<void> {
    await this.#expect.poll(() => this.#round(), patience).toEqual(verdicts)
  }

  async expectOutage(title: string): Promise<void> {
    const { outside, shop } = this
    await this.until(inOutage)
    await this.until(inOutage)
    console.log(`${title}: milliseconds for each call`, JSON.stringify(this.#lastMs))
    outside.price = 6
    await shop.prices.delete('tea')
    this.#expect(await shop.prices.get('tea')).toBe(6)
  }

  async expectRecovery(): Promise<void> {
    const { outside, shop } = this
    const expect = this.#expect
    const backMs = Date.now()
    await this.until(healthy)
    const ids = { ...outside.done, actor: await shop.carts.call('ada', 'list') }
    for (const [kind, done] of Object.entries(ids)) {
      const told = (...verdicts: string[]) =>
        [...this.#rounds].filter(([, round]) => verdicts.includes(round[kind] ?? '')).map(([id]) => id)
      await expect.poll(() => done, patience).toEqual(expect.arrayContaining(told('ok', '200')))
      expect(
        done.filter((id) => told(refused, inOutage.route).includes(id)),
        `${kind}: refused`,
      ).toEqual([])
      // A consumer that loses its partition reads again from its last commit.
      if (kind !== 'message') expect(done, `${kind}: repeated`).toEqual([...new Set(done)])
    }
    const { occurrences } = outside
    await expect.poll(() => occurrences.at(-1), patience).toBeGreaterThan(backMs)
    expect(occurrences).toEqual(occurrences.map((_, i) => (occurrences[0] as number) + 2_000 * i))
    const stored = shop.althing.caches.overview
    const storedPrice = () => stored.get(this.#name, 'tea').then(({ value }) => `${value}`, verdictOf)
    await expect.poll(storedPrice, patience).toMatch(/^(6|not-found)/)
    const lines = outside.warnings.filter((line) => line.startsWith('the store is'))
    expect(lines).toEqual([expect.stringContaining('unavailable'), 'the store is back'])
    expect(outside.warnings.filter((line) => /local copy|interrupted/.test(line))).toEqual([])
    expect(outside.warnings.filter((line) => line.includes('rejoining')).length).toBeLessThan(5)
  }

  async #round(): Promise<Record<string, string>> {
    const id = `round-${this.#rounds.size}`
    const round: Record<string, string> = {}
    this.#rounds.set(id, round)
    const startMs = performance.now()
    const calls = Object.entries(this.shop.calls).map(async ([kind, call]) => {
      round[kind] = String((await call(id).catch(verdictOf)) ?? 'ok')
      this.#lastMs[kind] = Math.round(performance.now() - startMs)
    })
    await Promise.all(calls)
    return round
  }
}

for (const { engine, missing, start, conditions } of troubledStores)
  describe.skipIf(missing).concurrent(`on ${engine}`, () => {
    let store: TroubledStore
    beforeAll(async () => {
      store = await start()
    })
    afterAll(() => store?.stop())

    async function during(condition: string, look: () => Promise<void>): Promise<void> {
      const end = await store.troubles[condition]?.()
      try {
        await look()
      } finally {
        await end?.()
      }
    }

    // First, because a Redis that has been a replica lacks guarantees for new clients.
    test('down at start', { concurrent: false }, async (context) => {
      const scene = new Scene(store.url, 'down at start', context)
      await scene.start()
      await scene.shop.althing.drain()
      await scene.shop.althing.close()
      await during('refused', async () => {
        await scene.open(false)
        await scene.expectOutage(`${engine}, down at start`)
      })
      await context.expect
        .poll(() => scene.shop.carts.host().then(() => 'hosted', verdictOf), patience)
        .toBe('hosted')
      await scene.expectRecovery()
    })

    test.for(conditions)('%s', { concurrent: false }, async (condition, context) => {
      const { expect } = context
      const scene = new Scene(store.url, condition, context)
      await scene.start()
      const { shop, outside } = scene
      const slowWork = Promise.withResolvers<void>()
      outside.slowWork = slowWork.promise
      for (const kind of ['job', 'workflow'] as const) {
        await shop.calls[kind]?.('slow')
        await expect.poll(() => outside.done[kind], patience).toContain('slow')
      }
      await during(condition, () => scene.expectOutage(`${engine}, ${condition}`).finally(slowWork.resolve))
      await scene.until(healthy)
      await shop.orders.result('slow')
      await scene.expectRecovery()
    })
  })
