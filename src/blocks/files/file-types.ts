import type { Duration } from '../../core/base/duration.ts'
import type { ByteSize } from '../../core/contracts/byte-size.ts'

/** Bytes, a text (stored as UTF-8), or a stream of either. A stream is read no faster than it can be stored. */
export type FileData = Uint8Array | string | AsyncIterable<Uint8Array | string>

export interface FileCallOptions {
  readonly signal?: AbortSignal
}

export interface FileInfo {
  readonly kind: 'file'
  readonly path: string
  readonly name: string
  readonly size: number
  /** New with each write and append. A rename keeps it. */
  readonly etag: string
  /** By the writer's wall clock. */
  readonly modifiedMs: number
}

export interface DirectoryInfo {
  readonly kind: 'directory'
  readonly path: string
  readonly name: string
  /** By its maker's wall clock; 0 for the root. */
  readonly createdMs: number
}

export type EntryInfo = FileInfo | DirectoryInfo

export interface MakeDirectoryOptions extends FileCallOptions {
  /** Makes missing directories above it too. For `mkdir`, a directory that exists is then no error. */
  readonly parents?: boolean
}

export interface WriteFileOptions extends MakeDirectoryOptions {
  /** Only if the file exists and has this `etag`. */
  readonly ifMatch?: string
  /** Only if there is no such file. */
  readonly ifAbsent?: boolean
}

export interface ReadFileOptions extends FileCallOptions {
  /** Default 0. At or beyond the end, nothing is read. */
  readonly offset?: number
  /** At most so many bytes. Default: all. */
  readonly length?: number
  /** Only if the file has this `etag`. */
  readonly ifMatch?: string
}

export interface FileContent {
  /** Of the whole file. */
  readonly info: FileInfo
  /** To be read once. It holds nothing before it is read, fetches no faster than it is read, and never mixes two versions. */
  readonly body: AsyncIterable<Uint8Array>
}

export interface ListFilesOptions extends FileCallOptions {
  /** Only greater names. */
  readonly after?: string
  /** 1 to 1,000, the default. */
  readonly limit?: number
}

export interface FileList {
  /** In the order of the names' UTF-8. */
  readonly entries: readonly EntryInfo[]
  /** There are more: give this as `after`. */
  readonly next?: string
}

export interface RemoveFileOptions extends FileCallOptions {
  /** A directory goes with all that is in it. */
  readonly recursive?: boolean
  /** Only if it is a file with this `etag`. */
  readonly ifMatch?: string
}

export interface RenameFileOptions extends FileCallOptions {
  /** A file takes the place of a file that has the new name. */
  readonly replace?: boolean
}

/** Bounds on all that is below a directory. One that is left out is no bound. */
export interface Quota {
  readonly bytes?: ByteSize
  /** Files and directories together. */
  readonly names?: number
}

export interface FileUsage {
  /** The sum of the files' sizes. */
  readonly bytes: number
  readonly names: number
  readonly quota?: { readonly bytes?: number; readonly names?: number }
}

export interface OpenWriterOptions extends MakeDirectoryOptions {
  /** After the writer's death, the file is free within this time. Default: the service's `ttl`. */
  readonly ttl?: Duration
  /** How long to wait for another writer. Default 1 minute; then `timeout`. */
  readonly waitTimeout?: Duration
}

export interface CheckFilesOptions extends FileCallOptions {
  /** Reads every byte. Default: only the last byte of each block. */
  readonly deep?: boolean
}

export interface FileCheck {
  readonly files: number
  readonly directories: number
  readonly bytes: number
  /** The first 1,000. */
  readonly problems: readonly { readonly path: string; readonly problem: string }[]
}
