// Node.js limits its heap to 4 GiB or less, whatever the machine has. Only a flag at startup can raise that.
import { readdirSync, statSync } from 'node:fs'
import { totalmem } from 'node:os'
import { join } from 'node:path'
import { getHeapStatistics } from 'node:v8'

/** Tiny keys take up to this many times more heap than disk. */
const heapPerDiskByte = 16

/** The flag that gives the heap 75% of the memory. Empty if the user has set a limit, or the default is larger. */
export function heapFlags(
  memoryBytes = Math.min(totalmem(), process.constrainedMemory() || Infinity),
  given = [...process.execArgv, process.env['NODE_OPTIONS']].join(' '),
): string[] {
  const bytes = 0.75 * memoryBytes
  if (/--max.(old.space|heap).size/.test(given) || bytes <= getHeapStatistics().heap_size_limit) return []
  return [`--max-old-space-size=${Math.floor(bytes / 1024 ** 2)}`]
}

/** Restarts this command in place with {@link heapFlags}, if the data may need them. */
export function raiseHeapLimitFor(folder: string): void {
  const { execve } = process
  const flags = heapFlags()
  // The IPC channel of a process manager would be lost.
  if (execve === undefined || flags.length === 0 || process.connected || process.platform === 'win32') return
  if (!isLargerThan(folder, getHeapStatistics().heap_size_limit / heapPerDiskByte)) return
  const { execPath, execArgv, argv, env } = process
  execve(execPath, [execPath, ...flags, ...execArgv, ...argv.slice(1)], env)
}

export function heapUse(): { readonly usedBytes: number; readonly limitBytes: number } {
  const { used_heap_size: usedBytes, heap_size_limit: limitBytes } = getHeapStatistics()
  return { usedBytes, limitBytes }
}

function isLargerThan(folder: string, bytes: number): boolean {
  let left = bytes
  const fills = (path: string): boolean => {
    try {
      const file = statSync(path)
      left -= file.size
      return left <= 0 || (file.isDirectory() && readdirSync(path).some((name) => fills(join(path, name))))
    } catch {
      // A new node has no folder yet, and opening reports one that cannot be read.
      return false
    }
  }
  return fills(folder)
}
