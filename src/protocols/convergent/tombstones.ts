import type { ByteString } from '../../core/base/bytes.ts'
import type { AntiEntropy } from './anti-entropy.ts'
import type { Core } from './core.ts'
import { isAmong } from './entry.ts'
import { common, covers, merged, type Stamps } from './stamps.ts'
import { isMoving } from './view.ts'

/** The most tombstones that one tick scans. */
const roundKeys = 10_000

/**
 * Purges tombstones once they are causally stable (Baquero, Almeida and Shoker, *Making Operation-Based CRDTs
 * Operation-Based*, 2014): every replica has the delete, and this one has every concurrent write. No timeout is
 * involved, so a replica may be away for any time. After a purge, `known` keeps the deleted versions from returning.
 */
export class Tombstones {
  readonly #core: Core
  readonly #antiEntropy: AntiEntropy
  readonly #learn: (known: Stamps) => void
  /** The current round: the writes that all replicas had when it began, and those that any had heard of. */
  #round: { readonly everywhere: Stamps; readonly anywhere: Stamps } | undefined
  #resumeKey: ByteString = ''
  #nextRoundMs = 0

  constructor(core: Core, antiEntropy: AntiEntropy, learn: (known: Stamps) => void) {
    this.#core = core
    this.#antiEntropy = antiEntropy
    this.#learn = learn
  }

  viewChanged(): void {
    this.#round = undefined
  }

  tick(): void {
    const { state, view, isHolder, nowMs, silenceMs } = this.#core
    if (!isHolder || isMoving(view)) return
    this.#closeGaps()
    if (state.tombstones === 0 || nowMs < this.#nextRoundMs) return
    if (this.#round === undefined) return this.#begin()
    if (!covers(state.known, this.#round.anywhere)) return
    this.#remove(this.#round.everywhere)
    if (this.#resumeKey !== '') return
    this.#round = undefined
    this.#nextRoundMs = nowMs + silenceMs
  }

  #begin(): void {
    const { state, peers } = this.#core
    let everywhere = state.known
    let anywhere = state.top
    for (const { beat } of peers.values()) {
      if (beat === undefined) return
      everywhere = common(everywhere, beat.known)
      anywhere = merged(anywhere, beat.top)
    }
    this.#round = { everywhere, anywhere }
  }

  #remove(everywhere: Stamps): void {
    const { state } = this.#core
    const stable: ByteString[] = []
    const from = this.#resumeKey
    let keys = 0
    this.#resumeKey = ''
    state.deleted.scan(from, null, ({ versions }, key) => {
      if (keys++ === roundKeys) this.#resumeKey = key
      else if (versions.every((version) => version.value === undefined && isAmong(version, everywhere)))
        stable.push(key)
      return this.#resumeKey === ''
    })
    state.addCausesOfDeletes(
      stable.flatMap((key) => state.get(key)?.versions.map(({ after }) => after) ?? []),
    )
    for (const key of stable) state.set(key, undefined)
  }

  /** A lost writer never fills the gaps in its writes. After a pull from each holder, the missing ones are gone. */
  #closeGaps(): void {
    const { state, view, peers } = this.#core
    for (const { beat } of peers.values())
      for (const [writer, stamp] of beat?.top ?? [])
        if (!view.holders.includes(writer)) state.hearOf(writer, stamp)
    const formerWriters = new Map([...state.top].filter(([writer]) => !view.holders.includes(writer)))
    if (covers(state.known, formerWriters)) return
    const unpulled = [...peers.keys()].filter((id) => !this.#antiEntropy.hasPulled(id))
    for (const id of unpulled) this.#antiEntropy.pull(id)
    if (unpulled.length === 0) this.#learn(formerWriters)
  }
}
