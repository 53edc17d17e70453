/** The kind of entry at a path. `what` describes any other kind, such as 'a symbolic link'. */
export type Found =
  | { readonly kind: 'file'; readonly size: number }
  | { readonly kind: 'directory' }
  | { readonly kind: 'other'; readonly what: string }

/** An entry of a directory. `stat` may throw for one entry without affecting the others. */
export interface Child {
  readonly name: string
  stat(): Found
}

/** The source or target of `althing fs cp`: a path on this machine, or in the store. */
export interface CopyPlace {
  /** The path as a user would type it. */
  readonly shown: string
  /** Throws `invalid-argument` for an unsafe name, so that no name can lead out of this directory. */
  child(name: string): CopyPlace
  stat(): Promise<Found | undefined>
  /** Yields the entries, sorted by name. */
  children(): AsyncIterable<Child> | Iterable<Child>
  /** Succeeds if the directory already exists. */
  makeDirectory(): Promise<void>
  /** `size` is the size that `stat` reported. This may be called again after a failure. */
  read(size: number, signal: AbortSignal): Promise<Content>
  /** Writes the file atomically. */
  write(content: Content, signal: AbortSignal): Promise<void>
}

export type Content = Uint8Array | AsyncIterable<Uint8Array>

/** Files of up to this size are read in one piece. The store packs them into shared blobs. */
export const maxSmallBytes = 256 * 1_024
