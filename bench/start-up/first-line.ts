import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'

/** A process of Node.js that has printed its first line. */
export interface Started {
  readonly line: string
  /** From before the process was started. */
  readonly ms: number
  readonly stop: () => Promise<void>
}

/** Rejects if the process ends without a line. */
export async function untilFirstLine(folder: string, ...args: readonly string[]): Promise<Started> {
  const startMs = performance.now()
  const child = spawn(process.execPath, args, { cwd: folder, stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = once(child, 'exit')
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL')
    await ended
  }
  for await (const line of createInterface({ input: child.stdout }))
    return { line, ms: performance.now() - startMs, stop }
  throw new Error(`node ${args.join(' ')} ended without a line`)
}
