import { accessSync, closeSync, constants, existsSync, openSync, readSync, statSync } from 'node:fs'
import path from 'node:path'

/** More than the kernel reads of a script's first line. */
const headBytes = 512

/** Explains why `spawn(file)` failed, and what to do about it. */
export function spawnReason(file: string, error: NodeJS.ErrnoException): string {
  const found = locate(file)
  switch (error.code) {
    case 'ENOENT':
      if (found === undefined)
        return file.includes('/')
          ? 'there is no such file'
          : 'there is no such command: is it in a folder of PATH?'
      return interpreterReason(found)
    case 'EACCES':
      if (found === undefined) return 'this user has no permission to access its folder'
      if (statSync(found).isDirectory()) return 'it is a folder'
      return isExecutable(found)
        ? 'this user may not run it, or its file system allows no programs (noexec)'
        : `it is not executable: chmod +x ${found}, or run it by its interpreter, such as sh ${found}`
    case 'ENOEXEC':
      return 'it is not an executable for this machine, and has no first line such as #!/bin/sh'
    case 'E2BIG':
      return 'its arguments are too long for the system: pass them in a file'
    case 'EAGAIN':
      return 'this user may not start more processes (ulimit -u)'
    default:
      return error.message
  }
}

/** Finds a command's file as the system would, or returns `undefined`. */
function locate(file: string): string | undefined {
  const folders = file.includes('/') ? [''] : (process.env['PATH'] ?? '').split(path.delimiter)
  return folders.map((folder) => path.join(folder, file)).find((each) => existsSync(each))
}

function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK)
    return true
  } catch {
    return false
  }
}

/** Explains ENOENT for a file that exists: the interpreter in its first line must be missing. */
function interpreterReason(file: string): string {
  const [, interpreter, end] = /^#! *([^ \n]+?)(\r?)(?: |\n|$)/.exec(headOf(file)) ?? []
  if (interpreter === undefined) return 'a library or a loader that it needs is not on this machine'
  return end === '\r'
    ? `it has Windows line endings, so the system looks for "${interpreter}\\r": save it with Unix line endings`
    : `its first line names ${interpreter}, which is not on this machine`
}

function headOf(file: string): string {
  const bytes = Buffer.alloc(headBytes)
  try {
    const fd = openSync(file, 'r')
    try {
      return bytes.toString('latin1', 0, readSync(fd, bytes, 0, headBytes, 0))
    } finally {
      closeSync(fd)
    }
  } catch {
    return ''
  }
}
