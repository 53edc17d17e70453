// Loaded before a program with `--import`: prints how much of its memory is alive, again and again. Needs `--expose-gc`.
import { isMainThread } from 'node:worker_threads'

function report(): void {
  globalThis.gc?.()
  const { heapUsed, external, rss } = process.memoryUsage()
  const sample = { event: 'memory', heapBytes: heapUsed + external, residentBytes: rss }
  process.stdout.write(`${JSON.stringify(sample)}\n`)
}

if (isMainThread) setInterval(report, 20_000).unref()
