// Locks a folder on Windows by holding the file `LOCK` open without sharing. No other process can then read that
// file, so `LOCK.pid` names the holder.
import { closeSync, constants, openSync } from 'node:fs'
import * as fs from 'node:fs/promises'
import path from 'node:path'
import type { LockMethod } from './lock-method.ts'

/** libuv's UV_FS_O_EXLOCK, which Node.js passes on but does not name. */
const withoutSharing = 0x1000_0000
const maxAttempts = 10
const retryMs = 30

export const windowsLock: LockMethod = {
  async take(directory) {
    // A virus scanner or `holder` may have the file open for a moment.
    for (let attempt = 1; attempt <= maxAttempts; attempt++) {
      const descriptor = openLock(directory, constants.O_RDWR | constants.O_CREAT | withoutSharing)
      if (descriptor !== undefined) return await hold(directory, descriptor)
      await new Promise((resolve) => setTimeout(resolve, retryMs))
    }
    return { holder: await namedHolder(directory) }
  },

  async holder(directory) {
    return isLocked(directory) ? await namedHolder(directory) : undefined
  },
}

async function hold(directory: string, descriptor: number): Promise<{ release(): Promise<void> }> {
  try {
    if (!isLocked(directory))
      throw new Error(
        'this runtime or file system cannot lock a file: use Node.js and a folder on a local disk',
      )
    await fs.writeFile(pidFile(directory), `${process.pid}\n`)
  } catch (error) {
    closeSync(descriptor)
    throw error
  }
  const release = async (): Promise<void> => {
    await fs.rm(pidFile(directory), { force: true }).catch(() => {})
    closeSync(descriptor)
  }
  let released: Promise<void> | undefined
  return { release: () => (released ??= release()) }
}

function isLocked(directory: string): boolean {
  try {
    const descriptor = openLock(directory, constants.O_RDONLY)
    if (descriptor !== undefined) closeSync(descriptor)
    return descriptor === undefined
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
}

/** Returns `undefined` while the file is locked. It uses a raw descriptor, as GC would close a `FileHandle`. */
function openLock(directory: string, flags: number): number | undefined {
  try {
    return openSync(path.join(directory, 'LOCK'), flags)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EBUSY') return undefined
    throw error
  }
}

/** Reads the holder's process id. It is 0 until the holder has written it. */
async function namedHolder(directory: string): Promise<number> {
  return Number(await fs.readFile(pidFile(directory), 'utf8').catch(() => '')) || 0
}

function pidFile(directory: string): string {
  return path.join(directory, 'LOCK.pid')
}
