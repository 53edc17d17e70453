import { parsePath } from '../file-path.ts'
import type { FileService } from '../file-service.ts'
import type { EntryInfo } from '../file-types.ts'
import { type Child, type Content, type CopyPlace, maxSmallBytes } from './copy-place.ts'

/** The prefix that marks a path in the store, as opposed to a local one. */
export const storeMark = 'fs:'

/** Ignores case, so that `FS:/copy` does not become a local folder. */
export function isInStore(typed: string): boolean {
  return typed.toLowerCase().startsWith(storeMark)
}

/** Normalises a typed path, which may have the `fs:` prefix and a trailing slash. Throws `invalid-argument`. */
export function storePath(typed: string): string {
  const path = (isInStore(typed) ? typed.slice(storeMark.length) : typed).replace(/(?<=.)\/$/, '')
  parsePath('path', path)
  return path
}

export function pathBelow(directory: string, name: string): string {
  return `${directory === '/' ? '' : directory}/${name}`
}

/** A path in the store, as the source or target of `althing fs cp`. */
export class StorePlace implements CopyPlace {
  readonly path: string
  readonly #files: FileService

  constructor(files: FileService, path: string) {
    this.#files = files
    this.path = path
  }

  get shown(): string {
    return storeMark + this.path
  }

  child(name: string): StorePlace {
    const path = pathBelow(this.path, name)
    parsePath('path', path)
    return new StorePlace(this.#files, path)
  }

  stat(): Promise<EntryInfo | undefined> {
    return this.#files.stat(this.path)
  }

  async *children(): AsyncGenerator<Child> {
    for await (const entry of this.#files.list(this.path)) yield { name: entry.name, stat: () => entry }
  }

  makeDirectory(): Promise<void> {
    return this.#files.mkdir(this.path, { parents: true })
  }

  async read(size: number, signal: AbortSignal): Promise<Content> {
    // Calls without a signal are cheaper, and small files end soon.
    if (size <= maxSmallBytes) return await this.#files.read(this.path)
    return (await this.#files.stream(this.path, { signal })).body
  }

  async write(content: Content, signal: AbortSignal): Promise<void> {
    const options = { parents: true, signal: content instanceof Uint8Array ? undefined : signal }
    await this.#files.write(this.path, content, options)
  }
}
