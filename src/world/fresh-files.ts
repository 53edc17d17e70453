import { statSync } from 'node:fs'
import { errorText } from '../core/base/error-text.ts'
import { AlthingError, isAlthingError } from '../core/contracts/errors.ts'
import type { Logger } from '../core/contracts/world.ts'
import { expandHome } from './home-folder.ts'
import { readPlainFile } from './input-file.ts'
import { fileReason } from './system-errors.ts'

/** The least time between two checks of the files. */
const checkEveryMs = 500

/**
 * A value that is computed from some files, and recomputed when they change. There is no timer: the files are checked
 * when the value is read, at most twice a second. Invalid content, such as a half-written file, is logged once, and
 * the previous value stays.
 */
export class FreshFiles<Value> {
  readonly #paths: readonly string[]
  readonly #make: (contents: readonly string[]) => Value
  readonly #logger: Logger
  readonly #read: (path: string) => string
  #value: Value
  #stamp: string
  #checkedAtMs: number

  /** Throws `invalid-argument` if a file cannot be read, or whatever `make` throws. */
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
    this.#checkedAtMs = performance.now()
    this.#value = make(this.#contents())
  }

  get value(): Value {
    if (this.#paths.length > 0 && performance.now() - this.#checkedAtMs >= checkEveryMs) this.reload()
    return this.#value
  }

  /** Checks the files now. */
  reload(): void {
    this.#checkedAtMs = performance.now()
    try {
      const stamp = stampOf(this.#paths)
      if (stamp === this.#stamp) return
      // The stamp is kept even if the content is invalid, so that the same content is not logged twice.
      this.#stamp = stamp
      this.#value = this.#make(this.#contents())
      this.#logger.log('info', 'reloaded the TLS certificates or secret', { files: this.#paths })
    } catch (error) {
      this.#logger.log(
        'error',
        'could not reload the TLS certificates or secret; the previous ones stay in use',
        { files: this.#paths, reason: errorText(error) },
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

/** Follows one file. Its first read comes before `FreshFiles`, so that it throws the errors of `readPlainFile`. */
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

/** Returns a text that changes when any of the files does. */
function stampOf(paths: readonly string[]): string {
  return paths
    .map((path) => {
      try {
        const stat = statSync(expandHome(path))
        // A pipe never counts as changed: it can be read only once, and opening it again may block forever.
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
