import type { Store } from '../../../core/contracts/store.ts'
import type { Committer } from '../committer.ts'
import type { DirectoryChanges } from '../directory-changes.ts'
import type { FileReader } from '../file-reader.ts'
import type { FileWrites } from '../file-writes.ts'
import type { Stamps } from '../namespace.ts'

/** The key of the method by which `FileService` exposes its internals to the S3 API. It is not published. */
export const treeParts = Symbol('treeParts')

export interface TreeParts {
  readonly store: Store
  readonly stamps: Stamps
  readonly committer: Committer
  readonly reader: FileReader
  readonly writes: FileWrites
  readonly directories: DirectoryChanges
  /** Runs work that changes files. It is aborted when the service closes or `signal` fires. */
  changing<T>(signal: AbortSignal, work: (either: AbortSignal) => Promise<T>): Promise<T>
}
