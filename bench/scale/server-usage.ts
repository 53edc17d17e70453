import { readFileSync } from 'node:fs'

const mebibyte = 1024 * 1024

/** Resident memory of processes, MiB in all. NaN where there is no /proc. */
export function residentMebibytes(pids: readonly number[]): number {
  let bytes = 0
  for (const pid of pids) bytes += statusBytes(pid, 'VmRSS')
  return bytes / mebibyte
}

/** In MiB: what only this process holds, and the pages of files that it has mapped, which the system can take back. */
export function memoryOf(pid: number): { readonly anonymous: number; readonly mapped: number } {
  return { anonymous: statusBytes(pid, 'RssAnon') / mebibyte, mapped: statusBytes(pid, 'RssFile') / mebibyte }
}

/** Bytes that a process has sent to the disk so far, without files removed before they got there. NaN where there is no /proc. */
export function writtenBytes(pid: number): number {
  try {
    const [, written, cancelled] =
      /^write_bytes: (\d+)\s+cancelled_write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1')) ??
      []
    return Number(written) - Number(cancelled)
  } catch {
    return Number.NaN
  }
}

function statusBytes(pid: number, field: string): number {
  try {
    const found = new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(
      readFileSync(`/proc/${pid}/status`, 'latin1'),
    )
    return found === null ? Number.NaN : Number(found[1]) * 1024
  } catch {
    return Number.NaN
  }
}
