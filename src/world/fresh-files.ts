import { statSync } from 'node:fs'
import { errorText } from '../core/base/error-text.ts'
import { AlthingError, isAlthingError } from '../core/contracts/errors.ts'
import type { Logger } from '../core/contracts/world.ts'
import { expandHome } from './home-folder.ts'
import { readPlainFile } from './input-file.ts'
import { fileReason } from './system-errors.ts'

/** How often at most the files are looked at. */
const lookMs = 500

/**
 * What is made of the content of some files, made anew when they have changed. Nothing runs in between: the files are looked at when the value is asked
 * for, and twice a second at most. Content that makes no sense (half written) is reported once, and the value before it stays.
 */
export class FreshFiles<Value> {
  readonly #paths: readonly string[]
  readonly #make: (contents: readonly string[]) => Value
  readonly #logger: Logger
  readonly #read: (path: string) => string
  #value: Value
  #stamp: string
  #lookedMs: number

  /** Throws `invalid-argument` when a file cannot be read, or what `make` throws. */
  constructor(
    paths: readonly string[],
    make: (contents: readonly string[]) => Value,
    logger: Logger,
    read = readPlainFile,
  ) {
    this.#paths = paths
    this.#make = make
    this.#logger = logger
    this.#read = read
    this.#stamp = stampOf(paths)
    this.#lookedMs = performance.now()
    this.#value = make(this.#contents())
  }

  get value(): Value {
    if (this.#paths.length > 0 && performance.now() - this.#lookedMs >= lookMs) this.reload()
    return this.#value
  }

  /** Looks now. */
  reload(): void {
    this.#lookedMs = performance.now()
    try {
      const stamp = stampOf(this.#paths)
      if (stamp === this.#stamp) return
      // Remembered even when the content is refused: the same content is not reported twice.
      this.#stamp = stamp
      this.#value = this.#make(this.#contents())
      this.#logger.log('info', 'reloaded the TLS certificates or secret', { files: this.#paths })
    } catch (error) {
      this.#logger.log(
        'error',
        'could not reload the TLS certificates or secret; the previous ones stay in use',
        {
          files: this.#paths,
          reason: errorText(error),
        },
      )
    }
  }

  #contents(): string[] {
    return this.#paths.map((path) => {
      try {
        return this.#read(path)
      } catch (error) {
        throw unreadable(path, isAlthingError(error, 'not-found') ? error.cause : error)
      }
    })
  }
}

/** Throws what `readPlainFile` or `make` throws. */
export function freshFile<Value>(
  path: string,
  make: (text: string) => Value,
  logger: Logger,
): FreshFiles<Value> {
  const first = [readPlainFile(path)]
  return new FreshFiles(
    [path],
    ([text = '']) => make(text),
    logger,
    () => first.pop() ?? readPlainFile(path),
  )
}

function stampOf(paths: readonly string[]): string {
  return paths
    .map((path) => {
      try {
        const stat = statSync(expandHome(path))
        // A pipe can be read once, and to open it again may wait for ever.
        return stat.isFile() ? `${stat.mtimeMs}/${stat.size}/${stat.ino}` : ''
      } catch (cause) {
        throw unreadable(path, cause)
      }
    })
    .join(' ')
}

function unreadable(path: string, cause: unknown): AlthingError {
  return new AlthingError('invalid-argument', `${path} cannot be read: ${fileReason(cause)}`, {
    cause,
    outcome: 'none',
  })
}
