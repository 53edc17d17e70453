import { exactJson } from '../core/base/exact-json.ts'
import { visibleJson } from '../core/base/visible-text.ts'

/** Prints a command's result, as one line of JSON or as `text`. Waits while the reader is slow. */
export async function print(asJson: boolean | undefined, json: unknown, text: string): Promise<void> {
  const out = asJson === true ? `${visibleJson(exactJson(json, 'store'))}\n` : text
  if (out !== '') await write(out)
}

/** Writes to stdout unchanged, and resolves once the data is flushed. */
export function write(out: string | Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    process.stdout.write(out, (error) => {
      if (error == null) resolve()
      else reject(error)
    })
  })
}

/** Exits with 0 when the reader closes the pipe, as `| head` does. */
export function endQuietlyWithReader(): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') process.exit(0)
    throw error
  })
}
