// V8 starts a full garbage collection when the heap and its buffers have grown by a share of the heap. A server has a small heap and
// passes many buffers through it, so that happened every 15 MiB, and took half of its processor time.
import { constants, type NodeGCPerformanceDetail, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'

const roomBytes = 64 * 1024 * 1024

/** The growth in percent that gives a heap of this size its room. 0 leaves the choice to V8: a large heap has room enough. */
export function growthPercent(heapBytes: number): number {
  return heapBytes > 2 * roomBytes ? 0 : Math.round((100 * roomBytes) / heapBytes)
}

/** Lets a small heap grow by 64 MiB between full collections. It changes the whole process, so it is for our own commands only. */
export function leaveRoomForBuffers(): void {
  if (process.execArgv.some((flag) => /^--heap.growing.percent/.test(flag))) return
  new PerformanceObserver((list) => {
    const collections = list.getEntries() as { detail?: NodeGCPerformanceDetail }[]
    if (!collections.some(({ detail }) => detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR)) return
    setFlagsFromString(`--heap-growing-percent=${growthPercent(getHeapStatistics().used_heap_size)}`)
  }).observe({ entryTypes: ['gc'] })
}
