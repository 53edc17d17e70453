/**
 * Sequential nodes under one parent take their numbers one after the other. One door keeps many of them in flight, each planned on the one before. Two doors that do so
 * spoil each other's plans, and the one at the leader would always win. So doors that have met take turns: each puts a ticket into the store, and when its
 * ticket is the oldest, it sends all that have waited and takes the ticket away.
 *
 * Turns only save work. The compares of each transaction keep the tree right, whatever becomes of a ticket.
 */
import { type KeySpan, prefixRange } from '../../core/base/bytes.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { randomId } from '../../core/block/names.ts'
import { byCreation } from '../../core/block/range-pages.ts'
import { noData } from '../../blocks/tree/tree-node.ts'
import { nodeKey, nodesPrefix } from '../../blocks/tree/tree-path.ts'
import type { StoreHost } from '../../cluster/store/store-host.ts'
import type { Watcher } from '../../cluster/store/watch-hub.ts'

const ticketsPrefix = '/althing/zookeeper/turns/'
/** A ticket that stays the oldest for so long belongs to a door that has stopped. */
const turnMsMax = 250

interface Line {
  readonly tickets: KeySpan
  readonly ticket: string
  readonly waiting: (() => void)[]
  oldest: string | undefined
  timer: Timer | undefined
}

export class Turns {
  readonly #world: World
  readonly #host: StoreHost
  readonly #store: Store
  readonly #watcher: Watcher
  readonly #lines = new Map<string, Line>()

  constructor(world: World, host: StoreHost, store: Store) {
    this.#world = world
    this.#host = host
    this.#store = store
    this.#watcher = host.watches.add(prefixRange(ticketsPrefix), {
      push: () => {
        // Not while the store applies a change.
        if (this.#lines.size > 0) void Promise.resolve().then(() => this.#lookAtAll())
        return true
      },
    })
  }

  /** Whether this door waits to create below this parent. */
  isInLine(parent: string): boolean {
    return this.#lines.has(parent)
  }

  /** Whether a door waits to create below this parent. */
  isContended(parent: string): boolean {
    return this.#lines.has(parent) || this.#host.model.keysIn(ticketsOf(parent)).length > 0
  }

  /** Calls `send` in this door's next turn. It must send before it returns, and not throw. */
  take(parent: string, send: () => void): void {
    const known = this.#lines.get(parent)
    if (known !== undefined) {
      known.waiting.push(send)
      return
    }
    const tickets = ticketsOf(parent)
    const ticket = tickets.key + randomId(this.#world)
    const line: Line = { tickets, ticket, waiting: [send], oldest: undefined, timer: undefined }
    this.#lines.set(parent, line)
    this.#store.txn({ then: [{ op: 'put', key: ticket, value: noData }] }).catch(() => this.#go(parent, line))
    this.#look(parent, line)
  }

  close(): void {
    this.#watcher.close()
    for (const [parent, line] of this.#lines) this.#go(parent, line)
  }

  #lookAtAll(): void {
    for (const [parent, line] of this.#lines) this.#look(parent, line)
  }

  #look(parent: string, line: Line): void {
    const oldest = byCreation(this.#host.model.keysIn(line.tickets))[0]?.key
    if (oldest === line.ticket) return this.#go(parent, line)
    if (oldest === line.oldest && line.timer !== undefined) return
    line.oldest = oldest
    line.timer?.cancel()
    line.timer = this.#world.timers.after(turnMsMax, () => {
      if (oldest !== undefined) this.#remove(oldest)
      this.#go(parent, line)
    })
  }

  #go(parent: string, line: Line): void {
    if (this.#lines.get(parent) !== line) return
    this.#lines.delete(parent)
    line.timer?.cancel()
    for (const send of line.waiting) send()
    this.#remove(line.ticket)
  }

  #remove(key: string): void {
    // The next door in line removes a ticket that stays.
    this.#store.txn({ then: [{ op: 'delete', key }] }).catch(() => {})
  }
}

function ticketsOf(parent: string): KeySpan {
  return prefixRange(`${ticketsPrefix}${nodeKey(parent).slice(nodesPrefix.length)} `)
}
