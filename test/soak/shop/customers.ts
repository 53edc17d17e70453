import type { Althing } from 'althing'
import { SessionSocket } from 'althing/client'
import { WebSocket } from 'ws'
import { prefixRange } from '../../../src/core/base/bytes.ts'
import { eventually, pause } from '../../processes/support/eventually.ts'
import { effectKey, effectsOf, effectsPrefix, isPrepaid } from './order.ts'

const unfinishedMax = 100

/** Order and chat through the gateway, and check in the store what became of each order. */
export class Customers {
  readonly problems: string[] = []
  readonly counts = { orders: 0, messages: 0 }
  readonly #althing: Althing
  readonly #gateway: string
  readonly #receipts = new Set<string>()
  /** Keys that the orders so far have yet to write. */
  readonly #awaited = new Set<string>()
  /** The revision at which each key was written. */
  readonly #seen = new Map<string, number>()
  #prepaid = 0

  constructor(althing: Althing, gateway: string) {
    this.#althing = althing
    this.#gateway = gateway
  }

  /** Resolves after `closing`, once everything that was begun has been checked. */
  async visit(closing: AbortSignal): Promise<void> {
    const repeat = async (step: () => Promise<unknown>): Promise<void> => {
      while (!closing.aborted) await Promise.all([step(), pause(1_000)])
    }
    const orders = [1, 2, 3].map(() => repeat(() => this.#order()))
    const audits = repeat(() => eventually('the store answers', () => this.#audit()))
    await Promise.all([...orders, audits, repeat(() => this.#chat(closing))])
    await eventually('all orders are done', async () => (await this.#audit()) === 0).catch(() =>
      this.problems.push(`lost: ${[...this.#awaited].join(', ')}`),
    )
    const paid = await eventually(
      'the store answers',
      async () => (await this.#althing.store.get('paid'))?.value ?? 0,
    )
    if (paid !== this.#prepaid)
      this.problems.push(`${this.#prepaid} orders were prepaid, the account has ${Number(paid)}`)
  }

  async #order(): Promise<void> {
    if (this.#awaited.size > unfinishedMax) return
    const order = ++this.counts.orders
    if (isPrepaid(order)) this.#prepaid += 1
    for (const effect of effectsOf(order)) this.#awaited.add(effectKey(order, effect))
    const receipt = await this.#receiptOf(order)
    if (this.#receipts.has(receipt)) this.problems.push(`receipt ${receipt} was given twice`)
    this.#receipts.add(receipt)
    if (order % 5 === 0 && receipt !== (await this.#receiptOf(order)))
      this.problems.push(`order ${order} has two receipts`)
  }

  #receiptOf(order: number): Promise<string> {
    return eventually(`order ${order} is taken`, async () => {
      const reply = await fetch(`http://${this.#gateway}/orders/${order}`, { method: 'POST' })
      const text = await reply.text()
      if (!reply.ok) throw new Error(`the gateway answered ${reply.status} ${text}`)
      return text
    })
  }

  /** Takes the effects out of the store. Resolves with the number of those still missing. */
  async #audit(): Promise<number> {
    const { raw } = this.#althing
    const { kvs } = await raw.range({ ...prefixRange(effectsPrefix), limit: 50 })
    for (const { key, version, modRevision } of kvs) {
      if (this.#seen.get(key) === modRevision) continue
      this.#seen.set(key, modRevision)
      if (!this.#awaited.delete(key) || version > 1) this.problems.push(`${key} was written once too often`)
    }
    await raw.txn({
      compare: kvs.map(({ key, version }) => ({ key, target: 'version', op: '=', value: version })),
      then: kvs.map(({ key }) => ({ op: 'delete', key })),
    })
    return this.#awaited.size
  }

  /** One session of a minute. */
  async #chat(closing: AbortSignal): Promise<void> {
    const socket = new SessionSocket(`ws://${this.#gateway}/`, { WebSocket })
    let [sent, heard] = [0, 0]
    socket.addEventListener('restart', () => this.problems.push('a session was lost'))
    socket.addEventListener('message', ({ data }) => {
      heard += 1
      if (String(data) !== `${heard},${heard}`) this.problems.push(`answer ${heard} was ${String(data)}`)
    })
    for (; sent < 120 && !closing.aborted; await pause(500)) socket.send(++sent)
    await eventually('all is answered', () => heard >= sent).catch(() =>
      this.problems.push(`${sent - heard} messages were not answered`),
    )
    this.counts.messages += sent
    socket.close()
  }
}
