// The Unix socket on which the owner of a data folder serves the other processes of the same system user. It is in a
// directory that only this user can enter, so the kernel does the authentication.
import { once } from 'node:events'
import * as fs from 'node:fs/promises'
import net from 'node:net'
import path from 'node:path'
import { refusal } from '../core/contracts/errors.ts'
import { encodeFrameHeader, FrameDecoder, frameHeaderBytes, preface } from './framing.ts'
import { removeSocket } from './remove-socket.ts'
import { openSocketFolder, socketLock } from './socket-lock.ts'

const privateName = 'LOCK.owner'
const socketName = 'socket'
const maxConnections = 500
/** A message is split into frames of this size, and ends with a shorter one. */
const frameBytes = 1_024 * 1_024
const maxFrames = 256

/** One connection, which carries messages in both directions with back-pressure. */
export class MessageSocket {
  /** The incoming messages. Iterating throws if the connection breaks. */
  readonly messages: AsyncGenerator<Uint8Array, undefined>
  readonly closed: AbortSignal
  readonly #socket: net.Socket

  constructor(socket: net.Socket) {
    const closed = new AbortController()
    this.#socket = socket
    this.closed = closed.signal
    this.messages = this.#read()
    socket.on('error', () => socket.destroy()).once('close', () => closed.abort())
    socket.write(preface)
  }

  /** Resolves once the system has taken the message, or the connection has ended. One tick's messages share a write. */
  send(message: Uint8Array): Promise<unknown> {
    const socket = this.#socket
    if (socket.writableCorked === 0) {
      socket.cork()
      process.nextTick(() => socket.uncork())
    }
    const pieces: Uint8Array[] = []
    for (let at = 0; at <= message.length; at += frameBytes) {
      const frame = message.subarray(at, at + frameBytes)
      const header = Buffer.allocUnsafe(frameHeaderBytes)
      encodeFrameHeader(header, 0, frame)
      pieces.push(header, frame)
    }
    return new Promise((resolve) => socket.write(Buffer.concat(pieces), resolve))
  }

  close(): void {
    this.#socket.destroy()
  }

  async *#read(): AsyncGenerator<Uint8Array, undefined> {
    const decoder = new FrameDecoder()
    const pieces: Buffer[] = []
    for await (const chunk of this.#socket) {
      const frames: Buffer[] = []
      const problem = decoder.push(chunk as Buffer, (frame) => frames.push(frame) > 0)
      if (problem !== undefined) throw new Error(problem)
      for (const frame of frames) {
        if (pieces.push(frame) > maxFrames)
          throw new Error(`a message on the data folder's control socket is over ${maxFrames} MiB`)
        if (frame.length < frameBytes) yield Buffer.concat(pieces.splice(0))
      }
    }
  }
}

/** Listens on the socket, except on Windows. The caller must hold the folder's lock. It lets the process exit. */
export async function listenAsOwner(
  directory: string,
  accept: (socket: MessageSocket) => void,
): Promise<{ close(): Promise<void> }> {
  if (process.platform === 'win32') return { close: async () => {} }
  const place = await openSocketFolder(directory)
  const folder = path.join(place.folder, privateName)
  const sockets = new Set<net.Socket>()
  const server = net.createServer((socket) => {
    sockets.add(socket.unref().once('close', () => sockets.delete(socket)))
    accept(new MessageSocket(socket))
  })
  server.maxConnections = maxConnections
  const close = async (): Promise<void> => {
    for (const socket of sockets) socket.destroy()
    await new Promise((resolve) => server.close(resolve))
    await fs.rm(folder, { recursive: true, force: true }).catch(() => {})
    await place.close().catch(() => {})
  }
  try {
    // A crashed owner's leftovers may have other permissions by now.
    await removeSocket(path.join(folder, socketName)).catch(() => {})
    await fs.rm(folder, { recursive: true, force: true })
    await fs.mkdir(folder, { mode: 0o700 })
    if (!(await isPrivate(folder)))
      throw new Error(
        'the file system does not enforce permissions, so the control socket cannot be kept private',
      )
    await once(server.listen({ path: path.join(folder, socketName), exclusive: true }), 'listening')
  } catch (error) {
    await close()
    throw error
  }
  // A failed accept must not end the application.
  server.unref().on('error', () => {})
  return { close }
}

/** Connects to the owner, if one listens. Rejects with `permission-denied` if the socket is not private. */
export async function dialOwner(directory: string): Promise<MessageSocket | undefined> {
  if (process.platform === 'win32') return undefined
  const place = await openSocketFolder(directory).catch(() => undefined)
  if (place === undefined) return undefined
  try {
    const folder = path.join(place.folder, privateName)
    if (!(await isPrivate(folder)))
      throw refusal(
        'permission-denied',
        `${directory} is in use, and ${privateName} in it is not private to this system user: run the command as the application's user`,
      )
    const socket = net.connect(path.join(folder, socketName))
    await once(socket, 'connect')
    return new MessageSocket(socket)
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException
    if (['ENOENT', 'ENOTDIR', 'EACCES', 'ECONNREFUSED'].includes(code)) return undefined
    // A crashed owner's leftovers must not stop anyone from opening the folder.
    if (code === 'permission-denied' && (await socketLock.holder(directory).catch(() => 0)) === undefined)
      return undefined
    throw error
  } finally {
    await place.close()
  }
}

async function isPrivate(folder: string): Promise<boolean> {
  const stats = await fs.lstat(folder)
  return stats.isDirectory() && stats.uid === process.geteuid?.() && (stats.mode & 0o077) === 0
}
