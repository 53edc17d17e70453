import { fork } from 'node:child_process'
import { once } from 'node:events'
import type { Comparison } from './headline.ts'

/** Runs a program that sends one comparison. A process of its own keeps a crash, a hang or a leak from harming the next headline. */
export async function measureApart(
  program: URL,
  args: readonly string[],
  limitMs?: number,
): Promise<Comparison> {
  const child = fork(program, args)
  let comparison: Comparison | undefined
  child.once('message', (message) => {
    comparison = message as Comparison
  })
  // SIGTERM lets it end its servers. A blocked event loop needs SIGKILL.
  const timers =
    limitMs === undefined
      ? []
      : [setTimeout(() => child.kill(), limitMs), setTimeout(() => child.kill('SIGKILL'), limitMs + 10_000)]
  try {
    const [code, signal] = await once(child, 'close')
    if (comparison !== undefined) return comparison
    throw new Error(child.killed ? `it took over ${limitMs} ms` : `it ended with ${signal ?? `code ${code}`}`)
  } finally {
    for (const timer of timers) clearTimeout(timer)
  }
}
