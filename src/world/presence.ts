// Proves that another process on this machine has died. Each process leaves a file in a private temporary folder.
// Finding that very file proves that the process ran here. A host name, boot id or process id cannot prove that,
// since containers and cloned machines share those.
//
// On Linux the file is a listening socket. It refuses connections only after its process has ended, in whichever
// container. Elsewhere a full backlog refuses too, so the file is plain, and its process id must be free.
import { createHash, randomBytes, randomInt } from 'node:crypto'
import { once } from 'node:events'
import * as fs from 'node:fs/promises'
import net from 'node:net'
import os from 'node:os'
import path from 'node:path'
import type { OwnPresence, Presence, PresenceCheck } from '../core/contracts/world.ts'
import { removeSocket } from './remove-socket.ts'

/** A file is named `ID-SECRET-PID`. The sign that a process publishes is `ID STAMP...`, with a stamp for each file. */
const namePattern = /^([0-9a-f]{16})-([0-9a-f]{32})-(\d+)$/
const pollMs = 1_000
const keepMs = 3_600_000
/** Each start adds one file, and removing it takes two visits. So a few visits per start outpace any crash loop. */
const visitsPerSweep = 8

export class NodePresence implements Presence {
  readonly #folders: readonly string[]
  readonly #usesSockets: boolean

  /** A restarted container keeps `/dev/shm` in a Kubernetes pod, and `/tmp` under Docker. */
  constructor(
    usesSockets = process.platform === 'linux',
    roots = usesSockets ? ['/dev/shm', '/tmp'] : [os.tmpdir()],
  ) {
    this.#usesSockets = usesSockets
    this.#folders = roots.map((root) => path.join(root, `althing-processes-${process.getuid?.() ?? 'own'}`))
  }

  async announce(): Promise<OwnPresence | undefined> {
    const id = randomBytes(8).toString('hex')
    const secret = randomBytes(16).toString('hex')
    const tries = this.#folders.map((folder) => this.#place(folder, `${id}-${secret}-${process.pid}`))
    const placed = (await Promise.allSettled(tries)).flatMap((each) => ('value' in each ? each.value : []))
    if (placed.length === 0) return undefined
    return {
      sign: [id, ...placed.map(({ stamp }) => stamp)].join(' '),
      secret,
      close: async () => void (await Promise.allSettled(placed.map(({ remove }) => remove()))),
    }
  }

  async check(sign: string, signal: AbortSignal): Promise<PresenceCheck | undefined> {
    const [id, ...stamps] = sign.split(' ')
    for (const folder of this.#folders) {
      const name = (await namesIn(folder)).find((each) => each.startsWith(`${id}-`))
      if (name === undefined) continue
      const file = path.join(folder, name)
      if (stamps.includes(await this.#stampOf(file))) return await this.#examine(file, signal)
    }
    return undefined
  }

  async #place(folder: string, name: string): Promise<{ stamp: string; remove(): Promise<void> }> {
    await fs.mkdir(folder, { mode: 0o700 }).catch(() => {})
    if (!(await isPrivate(folder))) throw new Error(`${folder} is not private`)
    const file = path.join(folder, name)
    const stop = this.#usesSockets ? await listenAt(file) : await fs.writeFile(file, '')
    const remove = async (): Promise<void> => {
      await removeSocket(file)
      stop?.()
    }
    try {
      // Some file systems refuse connections to a socket that listens.
      if (await this.#isDead(file)) throw new Error(`${folder} does not support sockets`)
      const stamp = await this.#stampOf(file)
      this.#sweep(folder).catch(() => {})
      return { stamp, remove }
    } catch (error) {
      await remove()
      throw error
    }
  }

  /** Identifies the file. A copy has another stamp, and so does the same file as seen from another machine. */
  async #stampOf(file: string): Promise<string> {
    const { dev, ino } = await fs.lstat(file, { bigint: true })
    const machine = this.#usesSockets ? await fs.readFile('/proc/sys/kernel/random/boot_id') : os.hostname()
    const text = [machine, dev, ino, path.basename(file)].join(' ')
    return createHash('sha256').update(text).digest('base64url').slice(0, 22)
  }

  /** Returns the secret in the file's name if its process is dead, or else a promise for when to look again. */
  async #examine(file: string, signal: AbortSignal): Promise<PresenceCheck> {
    const [, , secret = '', pid] = namePattern.exec(path.basename(file)) ?? []
    if (!this.#usesSockets) return isFree(Number(pid)) ? { secret } : { changed: nextPoll() }
    const socket = net.connect(file).unref().resume()
    const destroy = (): void => void socket.destroy()
    const changed = new Promise<void>((resolve) => socket.on('error', destroy).once('close', () => resolve()))
    try {
      await once(socket, 'connect', { signal })
    } catch (error) {
      destroy()
      return (error as NodeJS.ErrnoException).code === 'ECONNREFUSED' ? { secret } : { changed }
    }
    signal.addEventListener('abort', destroy)
    return { changed: changed.then(() => signal.removeEventListener('abort', destroy)) }
  }

  async #isDead(file: string): Promise<boolean> {
    const done = new AbortController()
    const found = await this.#examine(file, done.signal)
    done.abort()
    return 'secret' in found
  }

  /** Marks a dead process's file with the time 0, and removes it an hour later. Its successor may need it until then. */
  async #sweep(folder: string): Promise<void> {
    const names = await namesIn(folder)
    for (let visits = 0; visits < visitsPerSweep && names.length > 0; visits++) {
      const file = path.join(folder, ...names.splice(randomInt(names.length), 1))
      const { ctimeMs, mtimeMs } = await fs.lstat(file)
      if (Date.now() - ctimeMs < keepMs || !(await this.#isDead(file))) continue
      await (mtimeMs === 0 ? removeSocket(file) : fs.utimes(file, 0, 0))
    }
  }
}

/** Returns a function that stops listening. */
async function listenAt(file: string): Promise<() => void> {
  const sockets = new Set<net.Socket>()
  const server = net.createServer((socket) => {
    socket.on('error', () => socket.destroy()).once('close', () => sockets.delete(socket))
    sockets.add(socket.unref().resume())
  })
  // Node.js removes the path that it bound when a program simply ends, but the file must outlast the process.
  const bound = `${file}~`
  // Without `exclusive`, the primary of `node:cluster` would hold the socket.
  server.on('error', () => {}).unref()
  await once(server.listen({ path: bound, exclusive: true }), 'listening')
  await fs.rename(bound, file)
  return () => {
    server.close()
    for (const socket of sockets) socket.destroy()
  }
}

/** Whether only this user can enter the folder. Otherwise another user could swap its files. */
async function isPrivate(folder: string): Promise<boolean> {
  const found = await fs.lstat(folder).catch(() => undefined)
  if (found?.isDirectory() !== true) return false
  return process.getuid === undefined || (found.uid === process.getuid() && (found.mode & 0o077) === 0)
}

async function namesIn(folder: string): Promise<string[]> {
  return (await isPrivate(folder)) ? (await fs.readdir(folder)).filter((name) => namePattern.test(name)) : []
}

function isFree(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH'
  }
}

function nextPoll(): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, pollMs).unref())
}
