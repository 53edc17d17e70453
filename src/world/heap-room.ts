// V8 starts a full garbage collection when the heap and its buffers have grown by a share of the heap. A server
// passes many buffers through a small heap. By default it would collect every 15 MiB, and spend half of its CPU time.
import { constants, PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8'

const roomBytes = 64 * 1024 * 1024

/** The growth in percent that gives this heap `roomBytes` of room. For a large heap it is 0, which lets V8 decide. */
export function growthPercent(heapBytes: number): number {
  return heapBytes > 4 * roomBytes ? 0 : Math.max(40, Math.round((100 * roomBytes) / heapBytes))
}

/** Lets a small heap grow by 64 MiB between full collections. It affects the whole process, so only our CLI uses it. */
export function leaveRoomForBuffers(): void {
  if (process.execArgv.some((flag) => /^--heap.growing.percent/.test(flag))) return
  let liveBytes = 0
  let percent = 0
  new PerformanceObserver((list) => {
    const collections = list.getEntries() as { detail?: { kind: number } }[]
    if (collections.some(({ detail }) => detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR))
      liveBytes = getHeapStatistics().used_heap_size
    if (liveBytes === 0) return
    // V8 applies the flag to what the next full collection leaves, which is much more while a store loads.
    const old = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'old_space')
    const wanted = growthPercent(Math.max(liveBytes, 0.75 * (old?.space_used_size ?? 0)))
    if (wanted !== percent) setFlagsFromString(`--heap-growing-percent=${wanted}`)
    percent = wanted
  }).observe({ entryTypes: ['gc'] })
}
