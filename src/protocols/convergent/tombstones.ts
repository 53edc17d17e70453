import type { ByteString } from '../../core/base/bytes.ts'
import type { AntiEntropy } from './anti-entropy.ts'
import type { Core } from './core.ts'
import { isAmong } from './entry.ts'
import { common, covers, merged, type Stamps } from './stamps.ts'
import { isMoving } from './view.ts'

/** Tombstones looked at in one round. */
const roundKeys = 10_000

/**
 * Ends tombstones once they are causally stable (Baquero, Almeida and Shoker, *Making Operation-Based CRDTs Operation-Based*, 2014): every copy has the delete, and this copy has
 * every write that was made without knowledge of it. No clock decides, so no absence is too long. What the tombstone kept away, the copy's `known` keeps away from then on.
 */
export class Tombstones {
  readonly #core: Core
  readonly #antiEntropy: AntiEntropy
  readonly #learn: (known: Stamps) => void
  /** What all copies had at one time, and all that any had heard of by then. */
  #round: { readonly everywhere: Stamps; readonly anywhere: Stamps } | undefined
  #from: ByteString = ''
  #nextMs = 0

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
    if (state.tombstones === 0 || nowMs < this.#nextMs) return
    if (this.#round === undefined) return this.#begin()
    if (!covers(state.known, this.#round.anywhere)) return
    this.#remove(this.#round.everywhere)
    if (this.#from !== '') return
    this.#round = undefined
    this.#nextMs = nowMs + silenceMs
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
    const from = this.#from
    let keys = 0
    this.#from = ''
    state.deleted.scan(from, null, ({ versions }, key) => {
      if (keys++ === roundKeys) this.#from = key
      else if (versions.every((each) => each.value === undefined && isAmong(each, everywhere)))
        stable.push(key)
      return this.#from === ''
    })
    state.addCausesOfDeletes(
      stable.flatMap((key) => state.get(key)?.versions.map(({ after }) => after) ?? []),
    )
    for (const key of stable) state.set(key, undefined)
  }

  /** A writer that was lost never fills the gaps between its last writes. What no holder has is gone, so after a pull from each there is no gap. */
  #closeGaps(): void {
    const { state, view, peers } = this.#core
    for (const { beat } of peers.values())
      for (const [writer, stamp] of beat?.top ?? [])
        if (!view.holders.includes(writer)) state.hearOf(writer, stamp)
    const ofFormer = new Map([...state.top].filter(([writer]) => !view.holders.includes(writer)))
    if (covers(state.known, ofFormer)) return
    const unpulled = [...peers.keys()].filter((id) => !this.#antiEntropy.hasPulled(id))
    for (const id of unpulled) this.#antiEntropy.pull(id)
    if (unpulled.length === 0) this.#learn(ofFormer)
  }
}
