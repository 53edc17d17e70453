// Ends a child process together with what it has started. POSIX has process groups for that, and Windows has `taskkill`.
import type { ChildProcess } from 'node:child_process'
import path from 'node:path'

export const hasGroups = process.platform !== 'win32'

/** Options of `spawn` for a child that {@link signalGroup} can reach. On Windows, `detached` would take its console away. */
export const ownGroup = { detached: hasGroups } as const

/** Does nothing when the group has ended. On Windows, SIGTERM and SIGHUP kill at once, and Ctrl-C has reached the child already. */
export function signalGroup(child: ChildProcess, signal: NodeJS.Signals): void {
  const { pid } = child
  if (pid === undefined) return
  if (!hasGroups) {
    if (['SIGKILL', 'SIGTERM', 'SIGHUP'].includes(signal)) killTree(child)
    return
  }
  try {
    process.kill(-pid, signal)
  } catch {
    // All of them have ended.
  }
}

function killTree(child: ChildProcess): void {
  // Windows soon gives the id of an ended process to another.
  if (child.exitCode !== null || child.signalCode !== null) return
  const taskkill = path.join(process.env['SystemRoot'] ?? 'C:\\Windows', 'System32', 'taskkill.exe')
  process
    .getBuiltinModule('node:child_process')
    .execFile(taskkill, ['/pid', String(child.pid), '/t', '/f'], { windowsHide: true }, () => child.kill())
}
