import { parsePath } from '../file-path.ts'
import type { FileService } from '../file-service.ts'
import type { EntryInfo } from '../file-types.ts'
import { type Child, type Content, type CopyPlace, maxSmallBytes } from './copy-place.ts'

/** Marks a path of the store's files, where a local one could stand too. */
export const storeMark = 'fs:'

/** In any letter case: `FS:/copy` must not become a local folder. */
export function isInStore(typed: string): boolean {
  return typed.toLowerCase().startsWith(storeMark)
}

/** A path as people type it: the mark and a slash at the end may be there. Throws `invalid-argument`. */
export function storePath(typed: string): string {
  const path = (isInStore(typed) ? typed.slice(storeMark.length) : typed).replace(/(?<=.)\/$/, '')
  parsePath('path', path)
  return path
}

export function pathBelow(directory: string, name: string): string {
  return `${directory === '/' ? '' : directory}/${name}`
}

/** All pages of a directory. */
export async function* entriesOf(files: FileService, path: string): AsyncGenerator<readonly EntryInfo[]> {
  let after: string | undefined
  do {
    const { entries, next } = await files.list(path, { after })
    yield entries
    after = next
  } while (after !== undefined)
}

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

  look(): Promise<EntryInfo | undefined> {
    return this.#files.stat(this.path)
  }

  async *children(): AsyncGenerator<Child> {
    for await (const page of entriesOf(this.#files, this.path))
      for (const entry of page) yield { name: entry.name, look: () => entry }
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
