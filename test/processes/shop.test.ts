// Two instances of a shop that combines many blocks. Gates in the shop hold an order at the place where a fault must hit it.
import type { Althing } from 'althing'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { slack } from '../engines/slack.ts'
import type { Settings, Stock } from './fixtures/shop.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually, pause, within } from './support/eventually.ts'
import { NodeCluster } from './support/node-cluster.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

const prices = { lamp: 30, vase: 70 }
const stock = { lamp: 10, vase: 1 }
const openingBalance = 1_000
const callsPerOwner = 60
const timeout = `${15 * slack}s` as const

function orderOf(owner: string, key: string, item: keyof typeof prices) {
  return { name: `${owner}/${key}`, owner, key, item, price: prices[item] }
}
type Order = ReturnType<typeof orderOf>

interface Answer {
  readonly status: number
  readonly body: string
  readonly isReplayed: boolean
}

let cluster: NodeCluster
let althing: Althing
/** Killed ones too. */
const shops: Shop[] = []
/** The first final answer to each order. */
const answers = new Map<Order, Answer>()

class Shop {
  readonly process: Child

  constructor() {
    const settings: Settings = {
      url: cluster.url,
      timeout,
      hostTtl: `${2 * slack}s`,
      callsPerOwner,
      openingBalance,
    }
    this.process = Child.script(fixture('shop'), [JSON.stringify(settings)], { env: cluster.env })
    shops.push(this)
  }

  ready(): Promise<Record<string, unknown>> {
    return this.process.event({ event: 'ready' })
  }

  async gate(action: 'open' | 'close', gate: string): Promise<void> {
    this.process.say(`${action} ${gate}`)
    await this.process.event({ event: action, gate })
  }

  arrivals(gate: string): number {
    return this.process.events.filter((each) => each['event'] === 'reached' && each['gate'] === gate).length
  }

  async request(
    owner: string,
    path: string,
    init: { method?: string; body?: string; headers?: object } = {},
  ): Promise<Answer> {
    const { port } = await this.ready()
    // On a busy machine, the server could close an idle connection just as it is used again.
    const headers = { ...init.headers, 'x-user': encodeURIComponent(owner), connection: 'close' }
    const response = await within(
      `${path} for ${owner}`,
      fetch(`http://127.0.0.1:${port}${path}`, { ...init, headers }),
    )
    const isReplayed = response.headers.get('idempotent-replayed') === 'true'
    return { status: response.status, body: await response.text(), isReplayed }
  }

  post({ owner, key, item }: Order, headers: object = {}): Promise<Answer> {
    return this.request(owner, '/orders', {
      method: 'POST',
      headers: { ...headers, 'content-type': 'application/json', 'idempotency-key': key },
      body: JSON.stringify({ item }),
    })
  }

  /** Repeats the order while its key is taken. The final answer must equal all earlier ones. */
  async settle(order: Order, status: number): Promise<Answer> {
    let answer = await this.post(order)
    // Growing pauses keep the owner within the limit.
    for (let pauseMs = 200; answer.status === 409; pauseMs *= 1.5) {
      await pause(pauseMs)
      answer = await this.post(order)
    }
    if (!answers.has(order)) answers.set(order, answer)
    expect(answer, `${order.name}: ${answer.body}`).toMatchObject({ status, body: answers.get(order)?.body })
    return answer
  }
}

const sum = (numbers: readonly number[]) => numbers.reduce((total, each) => total + each, 0)
const running = () => shops.filter((shop) => shop.process.isRunning)
const atAll = <T>(work: (shop: Shop) => Promise<T>) => Promise.all(running().map(work))
const arrivals = (gate: string) => sum(shops.map((shop) => shop.arrivals(gate)))
const shopAt = (gate: string) =>
  eventually(`a shop reaches ${gate}`, () => running().find((shop) => shop.arrivals(gate) > 0))

beforeAll(async () => {
  cluster = await NodeCluster.start(1, {
    blocks: ['actors:wallets', 'caches', 'ids', 'queues:shipping', 'resilience', 'transactions'],
    prefixes: ['prices/', 'shipments/', 'stock/'],
  })
  althing = await cluster.open({ timeout })
  for (const item of ['lamp', 'vase'] as const) {
    await althing.store.put(`prices/${item}`, prices[item])
    await althing.store.put(`stock/${item}`, { total: stock[item], reservations: [] } satisfies Stock)
  }
  await Promise.all([new Shop().ready(), new Shop().ready()])
})

afterAll(async () => {
  await althing?.close()
  await killAllChildren()
  removeScratchFolders()
})

async function repeatConcurrently(order: Order): Promise<void> {
  const gate = `charged:${order.name}`
  await atAll((shop) => shop.gate('close', gate))
  const received: Answer[] = []
  const requests = [...running(), ...running()].map(async (shop) => received.push(await shop.post(order)))
  await eventually('all requests but one are answered', () => received.length >= 3)
  await atAll((shop) => shop.gate('open', gate))
  await Promise.all(requests)
  expect(received.map(({ status }) => status)).toEqual([409, 409, 409, 201])
  answers.set(order, received[3] as Answer)
  await atAll((shop) => shop.settle(order, 201))
  expect(arrivals(`handling:${order.name}`)).toBe(1)
}

async function repeatAfterTimeout(order: Order, shop: Shop): Promise<void> {
  const gate = `handling:${order.name}`
  await shop.gate('close', gate)
  // On a busy machine, a short deadline can pass before the handler starts.
  for (let deadlineMs = 500; shop.arrivals(gate) === 0; deadlineMs *= 2) {
    const { status } = await shop.post(order, { 'althing-deadline-ms': String(deadlineMs) })
    expect(deadlineMs === 500 ? [504] : [504, 409]).toContain(status)
  }
  expect(await atAll((each) => each.post(order))).toMatchObject([{ status: 409 }, { status: 409 }])
  await shop.gate('open', gate)
  expect(await atAll((each) => each.settle(order, 201))).toMatchObject([
    { isReplayed: true },
    { isReplayed: true },
  ])
  expect(arrivals(gate)).toBe(1)
}

/** Returns the shop that survives. */
async function killAfterCharge(order: Order, shop: Shop): Promise<Shop> {
  const gate = `charged:${order.name}`
  await atAll((each) => each.gate('close', gate))
  // Either shop may run the saga, so this request may die with it.
  const request = shop.post(order).catch(() => undefined)
  await (await shopAt(gate)).process.kill()
  const [survivor] = running() as [Shop]
  await survivor.gate('open', gate)
  const answer = await request
  if (answer !== undefined) answers.set(order, answer)
  await survivor.process.event({ event: 'reached', gate })
  await survivor.settle(order, 201)
  return survivor
}

/** `shop` runs alone at first, so it holds the request, the refund and the job. Returns its successor. */
async function killDuringRefundAndJob(refused: Order, accepted: Order, shop: Shop): Promise<Shop> {
  const gates = [`refunded:${refused.name}`, `shipping:${accepted.name}`]
  for (const gate of gates) await shop.gate('close', gate)
  const request = shop.post(refused).catch(() => 'disconnected')
  await shop.settle(accepted, 201)
  await Promise.all(gates.map(shopAt))
  await shop.process.kill()
  expect(await request).toBe('disconnected')
  const [successor] = [new Shop(), new Shop()]
  await Promise.all(gates.map(shopAt))
  await successor.settle(refused, 403)
  return successor
}

async function auditBooks(accepted: readonly Order[], refused: readonly Order[], shop: Shop): Promise<void> {
  await eventually('all accepted orders are shipped', async () => {
    const { items } = await althing.store.list('shipments/')
    return accepted.every(({ name }) => items.some(({ key }) => key.startsWith(`shipments/${name}/`)))
  })
  const shipments = (await althing.store.list('shipments/')).items.map(
    ({ value }) => value as { price: number },
  )
  expect(shipments).toHaveLength(accepted.length)
  for (const order of accepted) {
    const { key: _, ...ordered } = order
    const { id, placedAt } = JSON.parse(answers.get(order)?.body ?? '') as { id: string; placedAt: string }
    expect(shipments).toContainEqual({
      ...ordered,
      id: BigInt(id),
      placedAt: new Date(placedAt),
    })
  }
  for (const order of refused) expect(answers.get(order)?.body).toContain('sold out')
  for (const item of Object.keys(stock)) {
    const sold = accepted.filter((order) => order.item === item).length
    expect((await althing.store.get(`stock/${item}`))?.value).toHaveProperty('reservations.length', sold)
  }

  const orders = [...accepted, ...refused]
  const balances: number[] = []
  for (const owner of new Set(orders.map((order) => order.owner))) {
    const { status, body } = await shop.request(owner, '/wallet')
    expect(status, body).toBe(200)
    const wallet = JSON.parse(body) as { balance: number; bookings: { order: string; amount: number }[] }
    for (const order of orders.filter((each) => each.owner === owner)) {
      const amounts = wallet.bookings.filter((each) => each.order === order.name).map(({ amount }) => amount)
      expect(amounts, order.name).toEqual(
        refused.includes(order) ? [-order.price, order.price] : [-order.price],
      )
    }
    balances.push(wallet.balance)
  }
  expect(sum(balances) + sum(shipments.map(({ price }) => price))).toBe(balances.length * openingBalance)
}

test('a shop balances its books under timeouts, repeats and SIGKILL', async ({ onTestFailed }) => {
  onTestFailed(() =>
    console.error(shops.map(({ process }) => [...process.lines, process.errors].join('\n')).join('\n')),
  )
  // Both owners use the same keys.
  const lastVase = orderOf('josé', '1', 'vase')
  const late = orderOf('李', '1', 'lamp')
  const soldOut = orderOf('李', '2', 'vase')
  const killedInCharge = orderOf('josé', '2', 'lamp')
  const killedInRefund = orderOf('josé', '3', 'vase')
  const killedInJob = orderOf('李', '3', 'lamp')

  const [first, second] = running() as [Shop, Shop]
  await repeatConcurrently(lastVase)
  await repeatAfterTimeout(late, first)
  await second.settle(soldOut, 403)
  const survivor = await killAfterCharge(killedInCharge, first)
  const successor = await killDuringRefundAndJob(killedInRefund, killedInJob, survivor)

  for (const [order, { status }] of answers) await atAll((shop) => shop.settle(order, status))
  await auditBooks([lastVase, late, killedInCharge, killedInJob], [soldOut, killedInRefund], successor)
  expect([arrivals('loading:lamp'), arrivals('loading:vase')]).toEqual([1, 1])
})

test('the shops together serve an owner up to the limit, and no further', async () => {
  const statuses: number[] = []
  const browse = async (shop: Shop) => (await shop.request('zoë', '/prices/lamp')).status
  while (statuses.length < callsPerOwner) statuses.push(...(await atAll(browse)))
  expect(statuses).toEqual(Array(callsPerOwner).fill(200))
  // The guarantee allows a fifth more.
  while (statuses.length <= callsPerOwner * 1.2) statuses.push(...(await atAll(browse)))
  expect(statuses).toContain(429)
})
