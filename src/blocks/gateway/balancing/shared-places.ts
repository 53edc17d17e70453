/** Where a session is, as one gateway told all. */
interface Known {
  readonly instanceId: string
  /** The message that told it. */
  readonly batch: string
  readonly heardMs: number
}

/** Places of sessions, by the session's key. */
export type Places = ReadonlyMap<string, string>

export interface SharedPlacesOptions {
  /** Past it, no more are told to the others. */
  readonly maxPlaces: number
  /** What is in use is told again after so long, because it is forgotten after a multiple of it. */
  readonly renewMs: number
}

/**
 * What gateways tell each other about sessions that none of them could find by itself. All hear the same messages in the same order, and the last one counts; until its own message has come
 * back, a gateway holds on to what it told. Pure: it neither sends nor receives.
 */
export class SharedPlaces {
  readonly #options: SharedPlacesOptions
  readonly #onOffer: () => void
  readonly #known = new Map<string, Known>()
  readonly #keysOfBatch = new Map<string, readonly string[]>()
  readonly #offered = new Map<string, string>()
  #sent: { readonly batch: string; readonly places: Places } | undefined

  /** `onOffer`: there is something to take, or sessions to be looked at. */
  constructor(options: SharedPlacesOptions, onOffer: () => void) {
    this.#options = options
    this.#onOffer = onOffer
  }

  get size(): number {
    return this.#known.size
  }

  /** There are sessions to be looked at. */
  wake(): void {
    this.#onOffer()
  }

  get hasOffers(): boolean {
    return this.#offered.size > 0
  }

  find(key: string): string | undefined {
    return this.#offered.get(key) ?? this.#sent?.places.get(key) ?? this.#known.get(key)?.instanceId
  }

  /** True when the others know this place of the session, and will for a while. */
  isKnown(key: string, instanceId: string, nowMs: number): boolean {
    if (this.#isPending(key)) return this.find(key) === instanceId
    const known = this.#known.get(key)
    return known?.instanceId === instanceId && nowMs - known.heardMs < this.#options.renewMs
  }

  /** The others should know that the session is there. */
  offer(key: string, instanceId: string): void {
    const isNew = !this.#known.has(key) && !this.#isPending(key)
    if (isNew && this.#known.size + this.#offered.size >= this.#options.maxPlaces) return
    this.#offered.set(key, instanceId)
    this.#onOffer()
  }

  /** What is to be sent next. One message at a time: `undefined` until the one before has been heard, or when there is nothing. */
  take(batch: string, maxCount: number): Places | undefined {
    if (this.#sent !== undefined || this.#offered.size === 0) return undefined
    const places = new Map<string, string>()
    for (const [key, instanceId] of this.#offered) {
      if (places.size >= maxCount) break
      places.set(key, instanceId)
      this.#offered.delete(key)
    }
    this.#sent = { batch, places }
    return places
  }

  /** The message could not be sent: what it told is offered again, unless there is something newer. */
  failed(batch: string): void {
    if (this.#sent?.batch !== batch) return
    for (const [key, instanceId] of this.#sent.places)
      if (!this.#offered.has(key)) this.#offered.set(key, instanceId)
    this.#sent = undefined
  }

  /** A message, in the order of all. Returns the places that are news here. */
  hear(batch: string, places: Places, nowMs: number): Places {
    const isOwn = this.#sent?.batch === batch
    if (isOwn) this.#sent = undefined
    this.#keysOfBatch.set(batch, [...places.keys()])
    const news = new Map<string, string>()
    for (const [key, instanceId] of places) {
      this.#known.set(key, { instanceId, batch, heardMs: nowMs })
      if (!isOwn && !this.#isPending(key)) news.set(key, instanceId)
    }
    return news
  }

  /** The message has expired. */
  forget(batch: string): void {
    for (const key of this.#keysOfBatch.get(batch) ?? [])
      if (this.#known.get(key)?.batch === batch) this.#known.delete(key)
    this.#keysOfBatch.delete(batch)
  }

  /** The messages that were heard and have not expired. */
  batches(): Iterable<string> {
    return this.#keysOfBatch.keys()
  }

  #isPending(key: string): boolean {
    return this.#offered.has(key) || this.#sent?.places.has(key) === true
  }
}
