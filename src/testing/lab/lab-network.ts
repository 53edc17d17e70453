import type { SeededRandom } from '../world/seeded-random.ts'
import type { VirtualTime } from '../world/virtual-time.ts'
import type { Fields, LabMessage } from './lab-run.ts'

export type Description = Pick<LabMessage, 'kind' | 'details' | 'isHeartbeat'>

/** The one-way delay. It is long enough to show as a slope in a diagram of a few seconds. */
export const minDelayMs = 15
export const maxDelayMs = 35
/** The address of the master in chain replication. It has links, but is not a node. */
export const chainMaster = 0

/** One direction between two nodes. `slowMs` is an injected delay, and `lastUs` when its last message is due. */
type Link = { isCut: boolean; slowMs: number; lastUs: number }

/** The lab's network, which records each message. Links keep order, but after a heal a message may pass slow ones. */
export class LabNetwork {
  readonly messages: LabMessage[] = []
  readonly down = new Set<number>()
  readonly #ids: readonly number[]
  readonly #random: SeededRandom
  readonly #time: () => VirtualTime
  readonly #links = new Map<string, Link>()

  constructor(ids: readonly number[], random: SeededRandom, time: () => VirtualTime) {
    this.#ids = ids
    this.#random = random
    this.#time = time
  }

  get running(): number[] {
    return this.#ids.filter((id) => !this.down.has(id))
  }

  /** The running nodes that have a link to this one, and itself. */
  reachableFrom(id: number): number[] {
    return this.running.filter((peer) => !this.#link(id, peer).isCut)
  }

  cutFrom(id: number): number[] {
    return this.#ids.filter((peer) => this.#link(id, peer).isCut)
  }

  slowTo(id: number): number[] {
    return this.#ids.filter((peer) => this.#link(id, peer).slowMs > 0)
  }

  /** Changes both directions of each link for which `isMeant` holds in either. */
  change(
    isMeant: (from: number, to: number) => boolean,
    change: { readonly isCut?: boolean; readonly slowMs?: number },
  ): void {
    const ends = [chainMaster, ...this.#ids]
    for (const from of ends) {
      for (const to of ends) {
        if (from === to || !(isMeant(from, to) || isMeant(to, from))) continue
        const link = this.#link(from, to)
        const getsFaster = change.slowMs !== undefined && change.slowMs < link.slowMs
        if (getsFaster) link.lastUs = 0
        Object.assign(link, change)
      }
    }
  }

  /** The message is lost if its link is cut when it leaves or when it is due. */
  send(from: number, to: number, description: Description, deliver: () => void): void {
    const time = this.#time()
    const link = this.#link(from, to)
    const delayUs = this.#random.integer(1_000 * minDelayMs, 1_000 * maxDelayMs) + 1_000 * link.slowMs
    const dueUs = Math.max(time.nowUs + delayUs, link.lastUs)
    const fate = (link.isCut ? 'cut' : 'under-way') as LabMessage['fate']
    const message = { from, to, sentMs: time.nowMs, dueMs: dueUs / 1_000, fate, ...description }
    this.messages.push(message)
    if (link.isCut) return
    link.lastUs = dueUs
    time.schedule(dueUs - time.nowUs, () => {
      if (link.isCut) message.fate = 'cut'
      else message.fate = this.down.has(to) ? 'down' : 'arrived'
      if (message.fate === 'arrived') deliver()
    })
  }

  #link(from: number, to: number): Link {
    const key = `${from} ${to}`
    const link = this.#links.get(key) ?? { isCut: false, slowMs: 0, lastUs: 0 }
    this.#links.set(key, link)
    return link
  }
}

const envelope = new Set(['type', 'kind', 'from', 'to'])

/** The numbers and flags of a message, and the lengths of its lists. Signatures and other bytes are left out. */
export function detailsOf(message: object): Fields {
  const details: Record<string, number | boolean> = {}
  for (const [name, value] of Object.entries(message)) {
    if (envelope.has(name)) continue
    if (typeof value === 'number' || typeof value === 'boolean') details[name] = value
    else if (Array.isArray(value)) details[name] = value.length
  }
  return details
}
