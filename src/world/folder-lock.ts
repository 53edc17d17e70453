// An exclusive lock on a folder. The operating system holds the lock, and frees it when its process dies.
import { existsSync } from 'node:fs'
import { refusal } from '../core/contracts/errors.ts'
import type { LockMethod } from './lock-method.ts'
import { socketLock } from './socket-lock.ts'
import { windowsLock } from './windows-lock.ts'

const method: LockMethod = process.platform === 'win32' ? windowsLock : socketLock

/** Rejects with `conflict` if the folder is already locked, even by this process. */
export async function lockDirectory(directory: string): Promise<{ release(): Promise<void> }> {
  const taken = await method.take(directory)
  if (!('holder' in taken)) return taken
  const pid = taken.holder
  throw refusal('conflict', `${directory} is in use by process ${pid}: ${adviceAbout(pid)}`, { pid })
}

/** The id of the process that holds the lock, or `undefined` if the folder is unlocked or missing. */
export async function lockHolder(directory: string): Promise<number | undefined> {
  return existsSync(directory) ? await method.holder(directory) : undefined
}

function adviceAbout(pid: number): string {
  const advice = 'stop it first, or choose another folder'
  if (pid === process.pid)
    return `${advice}. That id is this process's own: call open() once, and keep the result on globalThis if modules are reloaded`
  return process.platform === 'win32'
    ? `${advice}. For several processes, use a server such as \`althing dev\``
    : `${advice}. To use it from several processes, pass { shared: true } to open()`
}
