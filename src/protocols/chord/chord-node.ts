import { unreachable } from '../../core/base/assert.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { type ChordHash, chordIdEnd } from './identifiers.ts'
import { ItemKeeper } from './item-keeper.ts'
import { Messenger } from './messenger.ts'
import { RingKeeper } from './ring-keeper.ts'
import { RoutingTable } from './routing-table.ts'
import { Searcher } from './searcher.ts'
import {
  type ChordEffect,
  type ChordEvent,
  type ChordId,
  type ChordMessage,
  type ChordOptions,
  type ChordPlace,
  chordDefaults,
} from './types.ts'

/**
 * A node of the Chord distributed hash table, as a state machine without I/O. It finds a key's owner in O(log
 * n) messages, repairs the ring as nodes come and go, and replicates items to its successors.
 *
 * It follows sections IV and V of the paper, with Zave's corrections: a node copies its successor list from a
 * live successor, and replaces an unresponsive predecessor only after checking it. With r successors per
 * node, the ring stays connected while it has at least r + 1 nodes and no node loses all its successors at
 * once.
 */
export class ChordNode {
  readonly #table: RoutingTable
  readonly #messenger: Messenger
  readonly #searcher: Searcher
  readonly #items: ItemKeeper
  readonly #ring: RingKeeper

  /**
   * Creates a node. Pass `{ predecessor: undefined, successors: [], fingers: [] }` as `place` to start a new ring,
   * or omit it and send a `join` event. Throws `invalid-argument` for invalid options.
   */
  constructor(
    given: Pick<ChordOptions, 'self'> & Partial<ChordOptions>,
    hash: ChordHash,
    nowMs: number,
    place?: ChordPlace,
  ) {
    const options = withDefaults(chordDefaults, given)
    checkOptions(options)
    const { self, successorsMax } = options
    const table = new RoutingTable(self, successorsMax, place)
    this.#table = table
    this.#messenger = new Messenger(options, nowMs, (peer, silence) => {
      if (silence === 'dead') table.failed(peer)
      else if (silence === 'slow') table.forgetFinger(peer)
    })
    this.#searcher = new Searcher(this.#messenger, table, successorsMax)
    this.#items = new ItemKeeper(this.#messenger, table, this.#searcher, hash, options)
    this.#ring = new RingKeeper(this.#messenger, table, this.#searcher, this.#items, options)
    if (place === undefined) return
    this.#items.hasRange = true
    this.#ring.enter()
  }

  /** A Chord node's routing state: its predecessor, successors and finger table. */
  get place(): ChordPlace {
    const { predecessor, successors, fingers } = this.#table
    return { predecessor, successors, fingers }
  }

  /** Whether this node is part of a ring. */
  get isIn(): boolean {
    return this.#ring.isIn
  }

  /** The number of items stored here, including replicas. */
  get itemCount(): number {
    return this.#items.size
  }

  /** Returns the keys that this node believes it owns. */
  ownKeys(): string[] {
    return this.#items.ownItems().map(({ key }) => key)
  }

  /** When the next `tick` event is due, in monotonic milliseconds. */
  get nextDeadlineMs(): number {
    return Math.min(this.#ring.nextDeadlineMs, this.#messenger.nextDeadlineMs)
  }

  /** Handles an event, and returns the actions for you to perform, such as sends. `nowMs` must never decrease. */
  step(event: ChordEvent, nowMs: number): ChordEffect[] {
    this.#messenger.nowMs = nowMs
    if (!this.#ring.isGone) this.#handle(event)
    return this.#messenger.takeEffects()
  }

  #handle(event: ChordEvent): void {
    switch (event.type) {
      case 'tick':
        this.#messenger.tick()
        return this.#ring.tick()
      case 'receive':
        return this.#receive(event.message)
      case 'join':
        return this.#ring.join(event.contact)
      case 'leave':
        return this.#ring.leave()
      case 'lookup':
        return this.#lookup(event.request, event.id)
      case 'put':
        if (this.isIn) return this.#items.put(event.request, event.key, event.value)
        return this.#messenger.emit({ type: 'putDone', request: event.request, isDone: false })
      case 'get':
        if (this.isIn) return this.#items.get(event.request, event.key)
        return this.#messenger.emit({
          type: 'getDone',
          request: event.request,
          value: undefined,
          isDone: false,
        })
      default:
        return unreachable(event)
    }
  }

  #lookup(request: number, id: ChordId): void {
    const failed = (): void => this.#messenger.emit({ type: 'lookupFailed', request })
    if (!this.isIn) return failed()
    this.#searcher.lookup(
      id,
      (result) => this.#messenger.emit({ type: 'lookedUp', request, ...result }),
      failed,
    )
  }

  #receive(message: ChordMessage): void {
    switch (message.type) {
      case 'successorFound':
      case 'neighbours':
      case 'pong':
      case 'putReply':
      case 'getReply':
      case 'counter':
      case 'handedOver':
        return this.#messenger.answered(message)
      case 'handOver':
        if (!this.#ring.isOut) this.#items.takeHandOver(message)
        return
      default:
        if (this.isIn) this.#handleRequest(message)
    }
  }

  #handleRequest(message: ChordMessage): void {
    switch (message.type) {
      case 'findSuccessor':
        return this.#messenger.reply(message, this.#searcher.findSuccessorReply(message.id))
      case 'getNeighbours': {
        const { predecessor, successors } = this.#table
        return this.#messenger.reply(message, { type: 'neighbours', predecessor, successors })
      }
      case 'notify':
        return this.#ring.rectify(message.from)
      case 'ping':
        return this.#messenger.reply(message, { type: 'pong' })
      case 'leave':
        return this.#ring.neighbourLeaves(message)
      case 'put':
        return this.#items.takePut(message)
      case 'get':
        return this.#items.takeGet(message)
      case 'getCounter':
        return this.#items.takeGetCounter(message)
    }
  }
}

function checkOptions(options: ChordOptions): void {
  const { self, successorsMax, copies, tries } = options
  wholeNumber('self.id', self.id, 0, chordIdEnd - 1)
  wholeNumber('successorsMax', successorsMax, 1, 256)
  wholeNumber('copies', copies, 1, successorsMax + 1)
  wholeNumber('tries', tries, 1, 100)
  for (const name of ['stabiliseMs', 'fixFingersMs', 'timeoutMs', 'refreshMs', 'itemsMax'] as const)
    if (!(options[name] > 0)) throw invalidArgument(name, options[name], 'a number > 0')
}
