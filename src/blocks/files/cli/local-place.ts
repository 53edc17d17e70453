// Calls that seldom wait for the disk are synchronous, which is much cheaper than a trip through the thread pool.
import { isUtf8 } from 'node:buffer'
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { dirname, join, sep } from 'node:path'
import { promisify } from 'node:util'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { type Child, type Content, type CopyPlace, type Found, maxSmallBytes } from './copy-place.ts'

const readAt = promisify(fs.read)
const chunkBytes = 1_024 * 1_024
/** On Windows, a backslash is a separator, a colon is a drive or stream, and trailing dots and spaces are dropped. */
const unsafeName = sep === '/' ? /^\.{0,2}$|[/\p{Cc}]/u : /^$|[. ]$|[/\\:\p{Cc}]/u

/** Tracks the temporary files of a copy, which are renamed once they are complete. */
export class PartFiles {
  readonly #id = randomBytes(6).toString('hex')
  readonly #paths = new Set<string>()
  #count = 0

  /** A temporary name in the same directory. It omits the final name, which may already be of the maximum length. */
  beside(path: string): string {
    const part = join(dirname(path), `.althing-${this.#id}-${this.#count++}.part`)
    this.#paths.add(part)
    return part
  }

  finish(part: string, path: string): void {
    fs.renameSync(part, path)
    this.#paths.delete(part)
  }

  discard(parts: Iterable<string> = this.#paths): void {
    for (const part of parts) {
      fs.rmSync(part, { force: true })
      this.#paths.delete(part)
    }
  }
}

/** A local path in `althing fs cp`. A symbolic link is followed only if `isNamed`: the user typed this very path. */
export class LocalPlace implements CopyPlace {
  readonly shown: string
  readonly #parts: PartFiles
  readonly #isNamed: boolean

  constructor(parts: PartFiles, path: string, isNamed = true) {
    this.#parts = parts
    this.shown = path
    this.#isNamed = isNamed
  }

  child(name: string): LocalPlace {
    if (unsafeName.test(name))
      throw invalidArgument('name', name, "one name, without control characters, and not '.' or '..'")
    const path = this.shown.endsWith(sep) ? this.shown + name : this.shown + sep + name
    return new LocalPlace(this.#parts, path, false)
  }

  async stat(): Promise<Found | undefined> {
    const stats = this.#stats()
    return stats && foundIn(stats)
  }

  *children(): Generator<Child> {
    for (const bytes of fs.readdirSync(this.shown, 'buffer').sort((a, b) => a.compare(b))) {
      const name = bytes.toString()
      const stat = (): Found => {
        if (!isUtf8(bytes)) throw invalidArgument('name', name, 'text in UTF-8')
        return foundIn(fs.lstatSync(this.shown + sep + name))
      }
      yield { name, stat }
    }
  }

  async makeDirectory(): Promise<void> {
    const stats = this.#stats()
    if (stats === undefined) fs.mkdirSync(this.shown, { recursive: this.#isNamed })
    else if (!stats.isDirectory()) throw this.#inTheWay(stats)
  }

  async read(size: number): Promise<Content> {
    return size <= maxSmallBytes ? await readSmall(this.shown, size) : chunksOf(this.shown)
  }

  async write(content: Content, signal: AbortSignal): Promise<void> {
    const former = this.#stats()
    if (former?.isFile() === false) throw this.#inTheWay(former)
    const path = this.#isNamed && former !== undefined ? fs.realpathSync(this.shown) : this.shown
    if (this.#isNamed) fs.mkdirSync(dirname(path), { recursive: true })
    const part = this.#parts.beside(path)
    // A private file stays private when it is replaced.
    const mode = former === undefined ? 0o666 : former.mode & 0o777
    try {
      if (content instanceof Uint8Array) fs.writeFileSync(part, content, { flag: 'wx', mode })
      else await fs.promises.writeFile(part, content, { flag: 'wx', mode, signal })
      this.#parts.finish(part, path)
    } catch (error) {
      this.#parts.discard([part])
      throw error
    }
  }

  #stats(): fs.Stats | undefined {
    return (this.#isNamed ? fs.statSync : fs.lstatSync)(this.shown, { throwIfNoEntry: false })
  }

  #inTheWay(stats: fs.Stats): Error {
    const found = foundIn(stats)
    const what = found.kind === 'other' ? found.what : `a ${found.kind}`
    return refusal('conflict', `cannot overwrite ${this.shown}, because it is ${what}`, { reason: 'exists' })
  }
}

function foundIn(stats: fs.Stats): Found {
  if (stats.isFile()) return { kind: 'file', size: stats.size }
  if (stats.isDirectory()) return { kind: 'directory' }
  return { kind: 'other', what: stats.isSymbolicLink() ? 'a symbolic link' : 'a device, pipe or socket' }
}

async function readSmall(path: string, size: number): Promise<Uint8Array> {
  const descriptor = fs.openSync(path, 'r')
  try {
    const { buffer, bytesRead } = await readAt(descriptor, Buffer.allocUnsafe(size + 1), 0, size + 1, 0)
    // If the size differs, the file has changed or reports no real size, as in /proc. Then read it all.
    return bytesRead === size ? buffer.subarray(0, size) : fs.readFileSync(descriptor)
  } finally {
    fs.closeSync(descriptor)
  }
}

/** Streams a file, and opens it only when the first chunk is pulled. */
async function* chunksOf(path: string): AsyncGenerator<Uint8Array> {
  yield* fs.createReadStream(path, { highWaterMark: chunkBytes })
}
