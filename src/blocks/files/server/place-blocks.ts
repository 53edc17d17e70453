// Decides which nodes store each block of blob data: for new blocks, and for repair, balancing and erasure coding. A
// block's pieces are either replicas, with the index `whole`, or six data and three parity pieces.
import { sum } from '../../../core/base/sum.ts'
import type { BlockNodeStatus, BlockRepair, BlockSettings } from '../../../core/contracts/block-admin.ts'
import type { NodeLocation } from '../../../core/contracts/location.ts'
import type { Random } from '../../../core/contracts/world.ts'
import {
  allPieces,
  type BlockRecord,
  dataPieces,
  isCoded,
  type Piece,
  pieceBytes,
  whole,
} from './block-record.ts'

export interface BlockNode extends NodeLocation {
  readonly id: number
  readonly state: BlockNodeStatus['state']
  /** Whether the node is reachable now, even if it is leaving. */
  readonly answers: boolean
  /** Planning updates this, so that later blocks go to other nodes. */
  usedBytes: number
}

/** A change to one block. The new pieces are fetched first, and then one write adds and drops them in its record. */
export interface BlockTask {
  readonly reason: BlockRepair['reason']
  /** Tasks with a lower value run first. */
  readonly urgency: number
  readonly add: readonly Slot[]
  readonly drop: readonly Piece[]
}

/** Smaller blocks gain little from erasure coding, since their pieces are padded to whole chunks. */
const minCodedBytes = 4 * 1024 * 1024
/** Nodes may differ in used bytes by this share of the fuller one, before blocks are moved. */
const maxImbalance = 0.1

/** The urgency of the tasks that follow all repairs. A repair's urgency is the number of pieces it can still lose. */
const urgencies = { unreadable: 9, spread: 10, encode: 11, balance: 12 }

type Slot = Pick<Piece, 'node' | 'index'>

function zoneOf({ region = '', zone = '' }: NodeLocation = {}): string {
  return `${region}/${zone}`
}

// Places a new block on a node near the writer, one in another zone, and a third in that same zone. So the block
// survives the loss of a zone, and its bytes cross between zones only once.
export function placeBlock<Node extends NodeLocation>(
  nodes: readonly Node[],
  near: readonly Node[],
  count: number,
  random: Random,
): Node[] {
  const chosen: Node[] = []
  const pickRandom = (among: readonly Node[]): Node | undefined =>
    among[random.integer(0, Math.max(0, among.length - 1))]
  while (chosen.length < Math.min(count, nodes.length)) {
    const left = nodes.filter((node) => !chosen.includes(node))
    const [first, second] = chosen.map(zoneOf)
    // The rule for the first, second and third replica. Further ones may go anywhere.
    const isWanted = (node: Node): boolean =>
      [near.includes(node), zoneOf(node) !== first, zoneOf(node) === second][chosen.length] ?? true
    chosen.push(pickRandom(left.filter(isWanted)) ?? (pickRandom(left) as Node))
  }
  return chosen
}

/** Plans the task that each block needs, if any. Its only side effect is on the nodes' `usedBytes`. */
export class BlockPlanner {
  readonly #nodes: ReadonlyMap<number, BlockNode>
  readonly #up: readonly BlockNode[]
  readonly #settings: BlockSettings
  readonly #wallMs: number
  /** The number of replicas that a block should have, given the number of nodes. */
  readonly #replicas: number

  constructor(nodes: readonly BlockNode[], settings: BlockSettings, wallMs: number) {
    this.#nodes = new Map(nodes.map((node) => [node.id, node]))
    this.#up = nodes.filter(({ state }) => state === 'up')
    this.#settings = settings
    this.#wallMs = wallMs
    const staying = nodes.filter(({ state }) => state !== 'leaving').length
    this.#replicas = Math.max(1, Math.min(settings.replicas, staying))
  }

  /** `spare` is how many more pieces may be lost, and is negative if the block is unreadable now. */
  healthOf(record: BlockRecord): { readonly spare: number; readonly isComplete: boolean } {
    const readable = record.pieces.filter(
      (piece) => piece.isDamaged !== true && this.#nodes.get(piece.node)?.answers === true,
    )
    if (!isCoded(record)) return { spare: readable.length - 1, isComplete: readable.length >= this.#replicas }
    const { size } = new Set(readable.map(({ index }) => index))
    return { spare: size - dataPieces, isComplete: size === allPieces }
  }

  plan(record: BlockRecord): BlockTask | undefined {
    const task =
      this.#repair(record) ?? (this.healthOf(record).isComplete ? this.#improve(record) : undefined)
    if (task !== undefined) this.expect(record, task)
    return task
  }

  /** Counts the bytes of a task as if it were done. */
  expect({ size }: BlockRecord, { add, drop }: BlockTask): void {
    for (const { node, index } of add) this.#count(node, pieceBytes(size, index))
    for (const { node, index } of drop) this.#count(node, -pieceBytes(size, index))
  }

  #count(id: number, bytes: number): void {
    const node = this.#nodes.get(id)
    if (node !== undefined) node.usedBytes += bytes
  }

  /** Replaces missing pieces. A piece that is damaged, dead or leaving is dropped only once it has a replacement. */
  #repair(record: BlockRecord): BlockTask | undefined {
    const stays = ({ node, isDamaged }: Piece): boolean =>
      isDamaged !== true && !['dead', 'leaving', undefined].includes(this.#nodes.get(node)?.state)
    const staying = record.pieces.filter(stays)
    const unwanted = record.pieces.filter((piece) => !stays(piece))
    const missing = isCoded(record)
      ? Array.from({ length: allPieces }, (_, index) => index).filter(
          (index) => !staying.some((piece) => piece.index === index),
        )
      : Array.from({ length: Math.max(0, this.#replicas - staying.length) }, () => whole)
    if (missing.length === 0 && unwanted.length === 0) return undefined
    const add: Slot[] = []
    for (const index of missing) {
      const node = this.#target([...staying, ...add], index !== whole)
      if (node !== undefined) add.push({ node: node.id, index })
    }
    const isReplaced = ({ node, index }: Piece): boolean =>
      add.length === missing.length ||
      add.some((piece) => piece.index === index && (index !== whole || piece.node === node))
    const drop = unwanted.filter(isReplaced)
    if (add.length === 0 && drop.length === 0) return undefined
    const { spare, isComplete } = this.healthOf(record)
    // An unreadable block goes last, so that it does not hold up the blocks that can be repaired.
    return {
      reason: isComplete && add.length > 0 ? 'decommission' : 'repair',
      urgency: spare < 0 ? urgencies.unreadable : spare,
      add,
      drop,
    }
  }

  /** For a healthy block: erasure-codes it if it is cold, drops a surplus replica, or moves a piece. */
  #improve(record: BlockRecord): BlockTask | undefined {
    const { pieces, size, writtenMs } = record
    const { coldAfterMs, blockBytes, replicas } = this.#settings
    const isCold =
      coldAfterMs > 0 &&
      this.#wallMs - writtenMs >= coldAfterMs &&
      size >= Math.min(minCodedBytes, blockBytes)
    if (!isCoded(record) && isCold && this.#up.length >= allPieces) {
      const add: Slot[] = []
      for (let index = 0; index < allPieces; index++)
        add.push({ node: (this.#target(add, false) as BlockNode).id, index })
      return { reason: 'encode', urgency: urgencies.encode, add, drop: pieces }
    }
    const byFullness = pieces.toSorted((a, b) => this.#usedAt(b) - this.#usedAt(a))
    if (!isCoded(record) && pieces.length > replicas) {
      const spare = byFullness.find(
        (piece) => this.#risk(pieces.filter((each) => each !== piece)) <= this.#risk(pieces),
      )
      return {
        reason: 'spread',
        urgency: urgencies.spread,
        add: [],
        drop: [spare ?? (byFullness[0] as Piece)],
      }
    }
    for (const piece of byFullness) {
      const task = this.#move(record, piece)
      if (task !== undefined) return task
    }
    return undefined
  }

  /** Moves a piece if that lowers the risk, or else if its node is much fuller than the target. */
  #move({ pieces, size }: BlockRecord, piece: Piece): BlockTask | undefined {
    const others = pieces.filter((each) => each !== piece)
    const to = this.#target(others, false)
    if (to === undefined || to.id === piece.node || this.#nodes.get(piece.node)?.answers !== true)
      return undefined
    const moved = { node: to.id, index: piece.index }
    const gain = this.#risk(pieces) - this.#risk([...others, moved])
    if (gain > 0) return { reason: 'spread', urgency: urgencies.spread, add: [moved], drop: [piece] }
    const used = this.#usedAt(piece)
    const isUneven = used - to.usedBytes > Math.max(1.5 * pieceBytes(size, piece.index), maxImbalance * used)
    return gain === 0 && isUneven
      ? { reason: 'balance', urgency: urgencies.balance, add: [moved], drop: [piece] }
      : undefined
  }

  /** The safest node for a new piece, and among equals the emptiest. `mayShare` allows two pieces on one node. */
  #target(others: readonly Slot[], mayShare: boolean): BlockNode | undefined {
    const index = others[0]?.index ?? whole
    let best: { readonly node: BlockNode; readonly risk: number } | undefined
    for (const node of this.#up) {
      if (!mayShare && others.some((piece) => piece.node === node.id)) continue
      const risk = this.#risk([...others, { node: node.id, index }])
      if (best === undefined || (risk - best.risk || node.usedBytes - best.node.usedBytes) < 0)
        best = { node, risk }
    }
    return best?.node
  }

  /** Scores a placement. It is 0 if no node has two pieces and the block survives the loss of any one zone. */
  #risk(pieces: readonly Slot[]): number {
    const zones = pieces.map(({ node }) => zoneOf(this.#nodes.get(node)))
    const nodes = pieces.map(({ node }) => node)
    const tolerated = pieces[0]?.index === whole ? Math.max(1, pieces.length - 1) : allPieces - dataPieces
    // Two pieces on one node are worse than any crowding of zones.
    return 100 * excess(nodes, 1) + excess(zones, tolerated)
  }

  #usedAt({ node }: Piece): number {
    return this.#nodes.get(node)?.usedBytes ?? 0
  }
}

/** Counts the pieces beyond the `tolerated` number in each place. Each further piece in one place weighs one more. */
function excess(places: readonly unknown[], tolerated: number): number {
  const countUpTo = (i: number) => places.slice(0, i + 1).filter((place) => place === places[i]).length
  return sum(places.map((_, i) => Math.max(0, countUpTo(i) - tolerated)))
}
