import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { formatTable } from '../../src/core/base/format-table.ts'
import type { AreaResult } from '../report.ts'
import { rounded } from '../statistics.ts'

const program = fileURLToPath(new URL('../caches/size-process.js', import.meta.url))
const sizes = [1_000, 100_000, 1_000_000]
const kinds = ['lru', 'lfu', 'lru-cache'] as const

interface SizeFigures {
  readonly bytes: number
  readonly getNs: number
  readonly evictNs: number
}

/** Memory of an entry, and processor time to get one and to put one in a full cache, each in a process of its own. */
export async function benchCacheSize(print: (text: string) => void): Promise<AreaResult> {
  const figures: (SizeFigures & { readonly kind: string; readonly size: number })[] = []
  for (const size of sizes) {
    for (const kind of kinds) {
      const { stdout } = await promisify(execFile)(process.execPath, [
        '--expose-gc',
        program,
        kind,
        String(size),
      ])
      figures.push({ kind, size, ...(JSON.parse(stdout) as SizeFigures) })
    }
  }
  print(
    formatTable([
      ['cache', 'entries', 'bytes each', 'get, ns of CPU', 'set in a full cache, ns of CPU'],
      ...figures.map((each) => Object.values(each).map(String)),
    ]),
  )
  const ours = figures.findLast(({ kind }) => kind === 'lru') as SizeFigures
  const peer = figures.findLast(({ kind }) => kind === 'lru-cache') as SizeFigures
  return {
    area: 'cache-size',
    ours: ours.evictNs,
    peer: peer.evictNs,
    ratio: rounded(peer.evictNs / ours.evictNs),
    unit: 'ns',
    setup: { figures, ours: 'createMemoryCache with a million entries', peer: 'lru-cache with as many' },
  }
}
