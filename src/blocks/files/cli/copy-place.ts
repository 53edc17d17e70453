/** What stands at a place. `other` says what it is, such as 'a symbolic link'. */
export type Found =
  | { readonly kind: 'file'; readonly size: number }
  | { readonly kind: 'directory' }
  | { readonly kind: 'other'; readonly what: string }

/** An entry of a directory. Looking at it may fail without harm to the others. */
export interface Child {
  readonly name: string
  look(): Found
}

/** A path at either end of a copy: on this machine, or among the store's files. */
export interface CopyPlace {
  /** As a user would type it. */
  readonly shown: string
  /** Throws `invalid-argument` for a name that cannot be one here. So no name leads out of this directory. */
  child(name: string): CopyPlace
  look(): Promise<Found | undefined>
  /** In the order of their names. */
  children(): AsyncIterable<Child> | Iterable<Child>
  /** One that exists is no error. */
  makeDirectory(): Promise<void>
  /** `size` is what the file had when it was looked at. It may be called again after a failure. */
  read(size: number, signal: AbortSignal): Promise<Content>
  /** All of it, or nothing. */
  write(content: Content, signal: AbortSignal): Promise<void>
}

export type Content = Uint8Array | AsyncIterable<Uint8Array>

/** Files of up to this size are read in one piece. The store packs them. */
export const maxSmallBytes = 256 * 1_024
