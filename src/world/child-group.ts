// Ends a child process and its descendants. POSIX has process groups for that, and Windows has `taskkill`.
import type { ChildProcess } from 'node:child_process'
import path from 'node:path'

export const hasGroups = process.platform !== 'win32'

/**
 * The `spawn` options for a child that {@link signalGroup} can reach. On Windows, `detached` would drop its console.
 */
export const ownGroup = { detached: hasGroups } as const

/**
 * Signals the child's group, if it still exists. On Windows, SIGTERM and SIGHUP kill at once, and SIGINT is ignored
 * because Ctrl-C has already reached the child.
 */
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
    // The whole group has already ended.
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
