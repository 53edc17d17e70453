import { randomBytes, randomInt } from 'node:crypto'
import * as fs from 'node:fs/promises'
import net from 'node:net'
import path from 'node:path'
import { errorText } from '../core/base/error-text.ts'
import type { LockMethod } from './lock-method.ts'
import { removeSocket } from './remove-socket.ts'

/**
 * An exclusive lock on a folder, held by a listening Unix socket in it. The socket stops answering when its process
 * dies. Process ids play no part, so their reuse does no harm.
 *
 * 1. Listen on a socket with a new, unique name. This is a "claim".
 * 2. Connect to every other claim in the folder. One that refuses is dead for good, and is removed.
 * 3. If no other claim is alive, the folder is ours.
 *
 * Each process listens before it checks. So of two concurrent claims, at least one sees the other and backs off. If
 * both do, they retry after random waits.
 */
export const socketLock: LockMethod = { take, holder }

async function take(directory: string): ReturnType<LockMethod['take']> {
  const sockets = await openSocketFolder(directory)
  try {
    for (let attempt = 1; ; attempt++) {
      const claim = await makeClaim(sockets.folder)
      const other = await findLiveClaim(sockets.folder, claim.name)
      if (other === undefined) {
        claim.holds = true
        return { release: () => claim.release().then(sockets.close) }
      }
      await claim.release()
      if (other.holds || attempt >= maxAttempts) {
        await sockets.close()
        return { holder: Number(other.pid) }
      }
      await new Promise((resolve) => setTimeout(resolve, randomInt(10, 74)))
    }
  } catch (error) {
    await sockets.close()
    throw error
  }
}

async function holder(directory: string): Promise<number | undefined> {
  const sockets = await openSocketFolder(directory)
  try {
    const claim = await findLiveClaim(sockets.folder)
    return claim === undefined ? undefined : Number(claim.pid)
  } finally {
    await sockets.close()
  }
}

/** Another process's claim. `holds` is false if it is still checking too, so that a retry may win. */
interface LiveClaim {
  readonly pid: string
  readonly holds: boolean
}

const namePattern = /^LOCK-(\d+)-[0-9a-f]{16}$/
const maxAttempts = 20
const maxAnswerMs = 1_000
/** A unix socket's path has room for 104 bytes on macOS, 108 on Linux. */
const maxPathBytes = 100
const maxNameBytes = 32

/** Listens on a new claim. Set `holds` once the folder is ours, which tells others not to retry. */
async function makeClaim(
  folder: string,
): Promise<{ name: string; holds: boolean; release(): Promise<void> }> {
  const name = `LOCK-${process.pid}-${randomBytes(8).toString('hex')}`
  const file = path.join(folder, name)
  const server = net.createServer((socket) => {
    socket.on('error', () => socket.destroy())
    socket.end(claim.holds ? 'holds' : 'claims')
  })
  const release = async (): Promise<void> => {
    await new Promise((resolve) => server.close(resolve))
    await removeSocket(file)
  }
  let released: Promise<void> | undefined
  const claim = { name, holds: false, release: () => (released ??= release()) }
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    // Otherwise the primary of `node:cluster` would hold the socket, and close it when this worker disconnects.
    server.listen({ path: file, exclusive: true }, resolve)
  }).catch(async (cause: unknown) => {
    throw (await canWrite(folder)) ? noSockets(cause) : cause
  })
  // The lock does not keep the process alive.
  server.unref()
  return claim
}

async function findLiveClaim(folder: string, own?: string): Promise<LiveClaim | undefined> {
  for (const name of await fs.readdir(folder)) {
    const match = namePattern.exec(name)
    if (match === null || name === own) continue
    const answer = await ask(path.join(folder, name))
    if (answer === 'dead') await removeSocket(path.join(folder, name))
    else return { pid: match[1] as string, holds: answer !== 'claims' }
  }
  return undefined
}

/** Asks a claim for its state. One that accepts but stays silent belongs to a paused process, and is alive. */
function ask(socketPath: string): Promise<'dead' | 'claims' | 'holds' | 'silent'> {
  return new Promise((resolve, reject) => {
    let answer = ''
    const socket = net.connect(socketPath)
    socket.setTimeout(maxAnswerMs, () => {
      socket.destroy()
      resolve('silent')
    })
    socket.on('data', (data) => {
      answer += data.toString('latin1')
    })
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'ECONNREFUSED' || error.code === 'ENOENT') resolve('dead')
      else if (['ECONNRESET', 'EAGAIN', 'EPIPE'].includes(error.code ?? '')) resolve('silent')
      else reject(error)
    })
    socket.on('close', () => resolve(answer === 'claims' || answer === 'holds' ? answer : 'silent'))
  })
}

/** Returns a path to the sockets' folder that is short enough for a Unix socket. */
export async function openSocketFolder(
  directory: string,
): Promise<{ readonly folder: string; readonly close: () => Promise<void> }> {
  const real = await fs.realpath(directory)
  if (Buffer.byteLength(real) + maxNameBytes < maxPathBytes) return { folder: real, close: async () => {} }
  if (process.platform === 'linux') {
    const handle = await fs.open(real, fs.constants.O_RDONLY)
    return { folder: `/proc/self/fd/${handle.fd}`, close: () => handle.close() }
  }
  // Device and inode give the same name for every path to the folder. `os.tmpdir()` can differ between processes.
  const { dev, ino } = await fs.stat(real)
  const folder = path.join('/tmp', `althing-${dev}-${ino}`)
  await fs.mkdir(folder, { recursive: true })
  return { folder, close: async () => {} }
}

/** Whether a plain file can be created in the folder. */
async function canWrite(folder: string): Promise<boolean> {
  const probe = path.join(folder, `probe-${randomBytes(8).toString('hex')}`)
  try {
    await fs.writeFile(probe, 'probe')
    return true
  } catch {
    return false
  } finally {
    await fs.rm(probe, { force: true })
  }
}

function noSockets(cause: unknown): Error {
  return new Error(
    'its file system does not support Unix sockets, which are needed to lock the folder (shared folders of Docker Desktop and WSL lack them): ' +
      `choose a folder on a disk of this system (${errorText(cause)})`,
    { cause },
  )
}
