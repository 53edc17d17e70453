import type { Duration } from '../../core/base/duration.ts'
import type { ByteSize } from '../../core/contracts/byte-size.ts'

/** File contents: bytes, a string (stored as UTF-8), or a stream of either, which is read with backpressure. */
export type FileData = Uint8Array | string | AsyncIterable<Uint8Array | string>

/** Options that every file operation accepts. */
export interface FileCallOptions {
  /** How long the call may take before it rejects with `timeout`. It does not cover the body of `stream`. Default: no limit. */
  readonly timeout?: Duration
  /** Cancels the call, which then rejects with `aborted`. */
  readonly signal?: AbortSignal
}

/** A file's metadata. */
export interface FileInfo {
  readonly kind: 'file'
  /** The absolute path. */
  readonly path: string
  /** The last segment of the path. */
  readonly name: string
  /** The file's size in bytes. */
  readonly size: number
  /** A version tag that changes with every write or append, but not with a rename. */
  readonly etag: string
  /** When the file was last written, in Unix milliseconds by the writer's clock. */
  readonly modifiedMs: number
}

/** A directory's metadata. */
export interface DirectoryInfo {
  readonly kind: 'directory'
  /** The absolute path. */
  readonly path: string
  /** The last segment of the path. */
  readonly name: string
  /** When the directory was created, in Unix milliseconds by its creator's clock. It is 0 for the root. */
  readonly createdMs: number
}

/** The metadata of a file or a directory. Check `kind` to tell which. */
export type EntryInfo = FileInfo | DirectoryInfo

/** Options for `files.mkdir`. */
export interface MakeDirectoryOptions extends FileCallOptions {
  /**
   * Creates missing parent directories, and lets `mkdir` accept an existing directory. Default: `true` for
   * writes, and otherwise `false`.
   */
  readonly parents?: boolean
}

/** Options for `files.write` and `files.append`. */
export interface WriteFileOptions extends MakeDirectoryOptions {
  /** Fails with `conflict` unless the file has this `etag`. */
  readonly ifMatch?: string
  /** Fails with `conflict` if the file already exists. Default: `false`. */
  readonly ifAbsent?: boolean
}

/** Options for reading a file. */
export interface ReadFileOptions extends FileCallOptions {
  /** The first byte to read. An offset past the end gives an empty result. Default: 0. */
  readonly offset?: number
  /** The maximum number of bytes to read. Default: the rest of the file. */
  readonly length?: number
  /** Fails with `conflict` unless the file has this `etag`. */
  readonly ifMatch?: string
}

/** A file opened with `files.stream`. */
export interface FileContent {
  /** The metadata of the whole file, even when you read a range. */
  readonly info: FileInfo
  /** The contents, fetched on demand from a single version of the file. Iterate over it only once. */
  readonly body: AsyncIterable<Uint8Array>
}

/** Options for `files.list`. */
export interface ListFilesOptions extends FileCallOptions {
  /** Lists only names that sort after this one. Pass the previous page's `next`. */
  readonly after?: string
  /** The maximum number of entries, from 1 to 1,000. Default: 1,000. */
  readonly limit?: number
}

/** One page of a directory listing. */
export interface FileList {
  /** The files and directories, sorted by the UTF-8 bytes of their names. */
  readonly entries: readonly EntryInfo[]
  /** Set if there are more entries. Pass it as `after` to get the next page. */
  readonly next?: string
}

/** Options for `files.remove`. */
export interface RemoveFileOptions extends FileCallOptions {
  /** Removes a directory together with its contents. Default: `false`. */
  readonly recursive?: boolean
  /** Fails with `conflict` unless the file has this `etag`. */
  readonly ifMatch?: string
}

/** Options for `files.rename`. */
export interface RenameFileOptions extends FileCallOptions {
  /** Lets a file overwrite an existing file at the target path. Default: `false`. */
  readonly replace?: boolean
}

/** Limits on a directory tree. An omitted field means no limit. */
export interface Quota {
  /** The maximum total size of the files, in bytes or as a string such as `'1GiB'`. */
  readonly bytes?: ByteSize
  /** The maximum number of files and directories. */
  readonly names?: number
}

/** The space that a directory tree uses. */
export interface FileUsage {
  /** The total size of the files in bytes. */
  readonly bytes: number
  /** The number of files and directories. */
  readonly names: number
  /** The directory's own quota, if it has one. */
  readonly quota?: { readonly bytes?: number; readonly names?: number }
}

/** Options for `files.openWriter`. */
export interface OpenWriterOptions extends MakeDirectoryOptions {
  /** How long the file stays locked if the writer crashes. Default: the service's `ttl`, normally 30 s. */
  readonly ttl?: Duration
  /** How long to wait for another writer before failing with `timeout`. Default: 1 minute. */
  readonly waitTimeout?: Duration
}

/** Options for `files.check`. */
export interface CheckFilesOptions extends FileCallOptions {
  /** Verifies every byte. By default, only the last byte of each block is read. */
  readonly deep?: boolean
}

/** The result of `files.check`. */
export interface FileCheck {
  /** The number of files checked. */
  readonly files: number
  /** The number of directories checked. */
  readonly directories: number
  /** The total size of the files in bytes. */
  readonly bytes: number
  /** The problems found, up to 1,000. */
  readonly problems: readonly { readonly path: string; readonly problem: string }[]
}
