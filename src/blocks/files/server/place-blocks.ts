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
  /** It answers now; also one that is leaving. */
  readonly answers: boolean
  /** Planning adds and takes away, so that the next block goes elsewhere. */
  usedBytes: number
}

/** New pieces are fetched first. Then the record lists them, and no longer the dropped ones, in one write. */
export interface BlockTask {
  readonly reason: BlockRepair['reason']
  /** The lower, the sooner. */
  readonly urgency: number
  readonly add: readonly Pick<Piece, 'node' | 'index'>[]
  readonly drop: readonly Piece[]
}

/** Smaller blocks would gain little from coding: their pieces are filled up to whole chunks. */
const minCodedBytes = 4 * 1024 * 1024
/** Nodes may differ by this share of the fuller one. */
const maxImbalance = 0.1

function zoneOf({ region = '', zone = '' }: NodeLocation = {}): string {
  return `${region}/${zone}`
}

/** For a new block: a node near the writer, one in another zone, and another of that zone. So one zone may be lost, and the bytes cross between zones once. */
export function placeBlock<Node extends NodeLocation>(
  nodes: readonly Node[],
  near: readonly Node[],
  count: number,
  random: Random,
): Node[] {
  const chosen: Node[] = []
  const any = (among: readonly Node[]): Node | undefined =>
    among[random.integer(0, Math.max(0, among.length - 1))]
  while (chosen.length < Math.min(count, nodes.length)) {
    const left = nodes.filter((node) => !chosen.includes(node))
    const [first, second] = chosen.map(zoneOf)
    const isWanted = (node: Node): boolean =>
      [near.includes(node), zoneOf(node) !== first, zoneOf(node) === second][chosen.length] ?? true
    chosen.push(any(left.filter(isWanted)) ?? (any(left) as Node))
  }
  return chosen
}

/** Decides, block by block, what should be done. Pure but for `usedBytes`. */
export class BlockPlanner {
  readonly #nodes: ReadonlyMap<number, BlockNode>
  readonly #up: readonly BlockNode[]
  readonly #settings: BlockSettings
  readonly #wallMs: number
  /** Copies that a block can have. */
  readonly #copies: number

  constructor(nodes: readonly BlockNode[], settings: BlockSettings, wallMs: number) {
    this.#nodes = new Map(nodes.map((node) => [node.id, node]))
    this.#up = nodes.filter(({ state }) => state === 'up')
    this.#settings = settings
    this.#wallMs = wallMs
    const staying = nodes.filter(({ state }) => state !== 'leaving').length
    this.#copies = Math.max(1, Math.min(settings.replicas, staying))
  }

  /** How many more of its pieces could be lost; below 0 it cannot be read now. `isComplete`: it has all that it should have. */
  healthOf(record: BlockRecord): { readonly spare: number; readonly isComplete: boolean } {
    const readable = record.pieces.filter(
      (piece) => piece.isDamaged !== true && this.#nodes.get(piece.node)?.answers === true,
    )
    if (!isCoded(record)) return { spare: readable.length - 1, isComplete: readable.length >= this.#copies }
    const { size } = new Set(readable.map(({ index }) => index))
    return { spare: size - dataPieces, isComplete: size === allPieces }
  }

  plan(record: BlockRecord): BlockTask | undefined {
    const task = this.#mend(record) ?? (this.healthOf(record).isComplete ? this.#improve(record) : undefined)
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

  /** A piece that is damaged, dead or leaving is dropped only once others have taken its place. */
  #mend(record: BlockRecord): BlockTask | undefined {
    const stays = ({ node, isDamaged }: Piece): boolean =>
      isDamaged !== true && !['dead', 'leaving', undefined].includes(this.#nodes.get(node)?.state)
    const staying = record.pieces.filter(stays)
    const going = record.pieces.filter((piece) => !stays(piece))
    const missing = isCoded(record)
      ? Array.from({ length: allPieces }, (_, index) => index).filter(
          (index) => !staying.some((piece) => piece.index === index),
        )
      : Array.from({ length: Math.max(0, this.#copies - staying.length) }, () => whole)
    if (missing.length === 0 && going.length === 0) return undefined
    const add: Pick<Piece, 'node' | 'index'>[] = []
    for (const index of missing) {
      const node = this.#target([...staying, ...add], index !== whole)
      if (node !== undefined) add.push({ node: node.id, index })
    }
    const isReplaced = ({ node, index }: Piece): boolean =>
      add.length === missing.length ||
      add.some((piece) => piece.index === index && (index !== whole || piece.node === node))
    const drop = going.filter(isReplaced)
    if (add.length === 0 && drop.length === 0) return undefined
    const { spare, isComplete } = this.healthOf(record)
    // What cannot be read now must not hold up what can.
    return {
      reason: isComplete && add.length > 0 ? 'decommission' : 'repair',
      urgency: spare < 0 ? 9 : spare,
      add,
      drop,
    }
  }

  #improve(record: BlockRecord): BlockTask | undefined {
    const { pieces, size, writtenMs } = record
    const { coldAfterMs, blockBytes, replicas } = this.#settings
    const isCold =
      coldAfterMs > 0 &&
      this.#wallMs - writtenMs >= coldAfterMs &&
      size >= Math.min(minCodedBytes, blockBytes)
    if (!isCoded(record) && isCold && this.#up.length >= allPieces) {
      const add: Pick<Piece, 'node' | 'index'>[] = []
      for (let index = 0; index < allPieces; index++)
        add.push({ node: (this.#target(add, false) as BlockNode).id, index })
      return { reason: 'encode', urgency: 11, add, drop: pieces }
    }
    const byFullness = pieces.toSorted((a, b) => this.#usedAt(b) - this.#usedAt(a))
    if (!isCoded(record) && pieces.length > replicas) {
      const spare = byFullness.find(
        (piece) => this.#risk(pieces.filter((each) => each !== piece)) <= this.#risk(pieces),
      )
      return { reason: 'spread', urgency: 10, add: [], drop: [spare ?? (byFullness[0] as Piece)] }
    }
    for (const piece of byFullness) {
      const task = this.#move(record, piece)
      if (task !== undefined) return task
    }
    return undefined
  }

  #move({ pieces, size }: BlockRecord, piece: Piece): BlockTask | undefined {
    const others = pieces.filter((each) => each !== piece)
    const to = this.#target(others, false)
    if (to === undefined || to.id === piece.node || this.#nodes.get(piece.node)?.answers !== true)
      return undefined
    const moved = { node: to.id, index: piece.index }
    const gain = this.#risk(pieces) - this.#risk([...others, moved])
    if (gain > 0) return { reason: 'spread', urgency: 10, add: [moved], drop: [piece] }
    const used = this.#usedAt(piece)
    const isUneven = used - to.usedBytes > Math.max(1.5 * pieceBytes(size, piece.index), maxImbalance * used)
    return gain === 0 && isUneven
      ? { reason: 'balance', urgency: 12, add: [moved], drop: [piece] }
      : undefined
  }

  /** The node that leaves the block safest, and of those the emptiest. `mayShare`: better two pieces on one node than one that is missing. */
  #target(others: readonly Pick<Piece, 'node' | 'index'>[], mayShare: boolean): BlockNode | undefined {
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

  /** 0 where no node has two pieces and the loss of any one zone is survived. */
  #risk(pieces: readonly Pick<Piece, 'node' | 'index'>[]): number {
    const zones = pieces.map(({ node }) => zoneOf(this.#nodes.get(node)))
    const excess = (places: readonly unknown[], bearable: number): number =>
      places.reduce<number>(
        (sum, place, i) =>
          sum + Math.max(0, places.slice(0, i + 1).filter((each) => each === place).length - bearable),
        0,
      )
    const nodes = pieces.map(({ node }) => node)
    const bearable = pieces[0]?.index === whole ? Math.max(1, pieces.length - 1) : allPieces - dataPieces
    return 100 * excess(nodes, 1) + excess(zones, bearable)
  }

  #usedAt({ node }: Piece): number {
    return this.#nodes.get(node)?.usedBytes ?? 0
  }
}
