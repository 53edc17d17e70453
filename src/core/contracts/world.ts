import type { Shifts } from './shifts.ts'

/** Provides time, randomness, network, disk and threads. Code that uses only these runs unchanged in the simulator. */
export interface World {
  readonly clock: Clock
  readonly timers: Timers
  readonly random: Random
  readonly network: Network
  readonly datagrams: Datagrams
  readonly probes: Probes
  readonly disk: Disk
  readonly threads: Threads
  readonly logger: Logger
  /** @internal Absent where a process's death cannot be proved. */
  readonly presence?: Presence | undefined
  /** True in the simulator. Stack traces are omitted there: they contain paths, and a seed must replay exactly. */
  readonly isSimulated?: boolean
  /** Called after each slice of long work, such as loading a snapshot, to tell a slow start from a stuck one. */
  readonly onProgress?: () => void
  /** The `maxOutage` option of `open`, in milliseconds. */
  readonly maxOutageMs?: number | undefined
  /** @internal True if `maxOutageMs` is only the default, which yields to a block's own `ttl`. */
  readonly isMaxOutageDefault?: boolean
  /** @internal True if the process may be frozen between calls, so that nothing may run in the background. */
  readonly isServerless?: boolean
  /** @internal In the blocks of a serverless client: when their workers run. */
  readonly shifts?: Shifts
}

/** @internal Proves to other processes on this machine that a process has ended. */
export interface Presence {
  /** Leaves a sign (a marker) of this process on its machine. Resolves with `undefined` if it cannot. */
  announce(): Promise<OwnPresence | undefined>
  /** Looks up another process's sign, or resolves with `undefined`. The signal ends the wait for `changed`. */
  check(sign: string, signal: AbortSignal): Promise<PresenceCheck | undefined>
}

/** @internal */
export interface OwnPresence {
  readonly sign: string
  /** Other processes can read it only on this machine, and only after this process has died. */
  readonly secret: string
  /** Removes the sign. Nothing can be proved afterwards. */
  close(): Promise<void>
}

/** @internal With `secret`, the process is certainly dead. Otherwise check again when `changed` resolves. */
export type PresenceCheck = { readonly secret: string } | { readonly changed: Promise<void> }

export interface Clock {
  /**
   * Fractional milliseconds since an arbitrary origin, which all threads of the machine share. It never goes back,
   * and keeps running while the process is stopped. Its rate may drift from that of other machines.
   */
  monotonicMs(): number
  /** Unix milliseconds. It may jump forwards and back, so never use it to measure a duration. */
  wallMs(): number
  /** The total time that this thread's event loop has been idle. Absent on a simulated clock. */
  idleMs?(): number
  /** @internal True while the clock follows a test's fake timers. */
  readonly isFake?: boolean
  /** @internal Called when fake timers have moved the clock, before anyone sees the new time. */
  readonly advanceListeners?: Set<() => void>
  /** @internal Lets real time pass under fake timers too, until `work` has ended. */
  runDuring?(work: Promise<unknown>): void
  /** @internal Keeps a workflow test from skipping time until this result of a handler has settled. */
  standDuring?(work: unknown): void
  /** @internal Makes this wall time arrive even if a test has frozen `Date` and left the timers real. */
  reach?(dueMs: number): void
}

export interface Timers {
  /**
   * Calls `callback` once after at least `delayMs`. Timers due together fire in creation order. With
   * `isAwaited`, the timer always keeps the process alive.
   */
  after(delayMs: number, callback: () => void, isAwaited?: boolean): Timer
  /** Calls `callback` after pending I/O has been handled, like `setImmediate`. */
  immediate(callback: () => void): void
  /** Keeps the process alive until the returned function is called. Absent if timers already do so. */
  hold?(): () => void
  /** @internal See `forUpkeep`. */
  upkeep?(withinMs: number): Timers
}

export interface Timer {
  /** Cancels the timer, so that its callback never runs. Idempotent. */
  cancel(): void
}

export interface Random {
  /** Returns a uniformly distributed number from 0 (inclusive) to 1 (exclusive). */
  float(): number
  /** Returns a uniformly distributed integer from `min` to `max`, inclusive. */
  integer(min: number, max: number): number
  /** Returns random bytes. Outside the simulator, they are cryptographically secure. */
  bytes(length: number): Uint8Array
}

/** Connects processes, and carries messages (frames) between them. */
export interface Network {
  /** True if connections are authenticated with a certificate or a secret. */
  readonly isSecured?: boolean
  /** Whether `peerKeys` and `peerKey` work. False on runtimes whose TLS has no pre-shared keys. */
  readonly supportsPeerKeys?: boolean
  /** Identifies the machine and its network namespace. Processes with the same id share their ports. */
  stackId?(): string | undefined
  /** The local IP address that leads to these hosts, or `undefined` for loopback. Without a route: `unavailable`. */
  localHostFor?(hosts: readonly string[]): Promise<string | undefined>
  /** Whether this process's certificate is valid for the IP address. */
  hasCertificateFor?(ip: string): boolean
  /** Listens on `host:port`; port 0 takes a free one. Rejects with `unavailable` when the address is taken. */
  listen(
    address: string,
    accept: (connection: Connection) => void,
    options?: ListenOptions,
  ): Promise<Listener>
  /**
   * Connects to `host:port`.
   * @throws `unavailable` (with `details.isRefused` if the connection was refused), `timeout` or `aborted`.
   */
  connect(address: string, options?: ConnectOptions): Promise<Connection>
}

/** A TLS pre-shared key between application processes. */
export interface PeerKey {
  /** The key's id, which is sent unencrypted. */
  readonly id: string
  readonly bytes: Uint8Array
}

export interface ListenOptions {
  /**
   * Also accepts peers that prove one of these keys, which are looked up by id at each handshake. Connections without
   * a key are still accepted, secured as the network is, so check `identity.peerKeyId`.
   */
  readonly peerKeys?: ReadonlyMap<string, PeerKey>
}

export interface ConnectOptions {
  /** A pre-shared key with which both sides authenticate, instead of the network's own secret or certificates. */
  readonly peerKey?: PeerKey | undefined
  /**
   * The delivery guarantee that the caller needs. With `'stream'` (the default), frames arrive once and in
   * order until the connection breaks. With `'datagram'`, the simulator may drop, duplicate or reorder them.
   * The real network uses TCP for both.
   */
  readonly delivery?: 'stream' | 'datagram'
  /** Cancels the wait. The call then rejects with `aborted`. */
  readonly signal?: AbortSignal
  /** The connection timeout in milliseconds. Default 5,000. */
  readonly timeoutMs?: number
  /** Whether to authenticate with client or node credentials on a secured network. Default `'client'`. */
  readonly as?: 'client' | 'node'
}

/** The authenticated identity of a connection's peer. */
export interface ConnectionIdentity {
  /** `'anonymous'`: the connection is encrypted, but the other side has shown no certificate. */
  readonly kind: 'certificate' | 'secret' | 'anonymous'
  /** The certificate's common name, or `node` or `client` for a secret. It is empty for an anonymous peer. */
  readonly name: string
  /** True if the peer authenticated as a cluster node. */
  readonly isNode: boolean
  /** The id of the pre-shared {@link PeerKey} with which the peer authenticated. */
  readonly peerKeyId?: string
}

export interface Listener {
  /** The bound address, as `host:port`. */
  readonly address: string
  /** Stops listening and closes the accepted connections. Idempotent. */
  close(): Promise<void>
}

/**
 * A two-way connection. A damaged frame, or one over {@link maxFrameBytes}, closes it. Set the handler synchronously
 * in `accept`, or right after `connect` resolves; no frame is delivered before.
 */
export interface Connection {
  readonly remoteAddress: string
  /** The local address of the connection, if known. */
  readonly localAddress?: string | undefined
  /** Whether both ends are on the same machine, if known. */
  readonly isLocal?: boolean
  /** The peer's identity. Absent on an unsecured network. */
  readonly identity?: ConnectionIdentity
  /** The bytes passed to `send` that the operating system has not taken yet. The caller must bound them. */
  readonly queuedBytes: number
  /** The bytes received so far, if known. It grows during a large frame, which tells slow from dead. */
  readonly receivedBytes?: number
  /** Sets the handler for the connection's frames and events. */
  handle(handler: ConnectionHandler): void
  /**
   * Queues a frame. Frames sent in one event loop tick are written together. Do not modify the bytes
   * afterwards. It does nothing once the connection is closed.
   */
  send(frame: Uint8Array): void
  /** Closes the connection, and calls the handler's `closed`. Idempotent. */
  close(): void
}

export interface ConnectionHandler {
  /** Lets other work run between the parts of a backlog that is slow to handle. Default: false. */
  readonly isBulk?: boolean
  /** Called for each frame received. */
  frame(frame: Uint8Array): void
  /** Called once when the connection closes. `error` is absent after a clean close. */
  closed(error?: Error): void
  /** Called when `queuedBytes` returns to zero after exceeding 64 KiB. */
  drained?(): void
}

/** Sends UDP packets, which may be lost, duplicated or reordered. They are never encrypted or authenticated. */
export interface Datagrams {
  /** Binds `host:port`; port 0 picks a free one. Rejects with `unavailable` if the address is taken or foreign. */
  bind(address: string): Promise<DatagramSocket>
}

/** A bound UDP socket. Set its handler synchronously after `bind` resolves; no packet is delivered before. */
export interface DatagramSocket {
  /** The bound address, as `host:port`. */
  readonly address: string
  /** The number of outgoing packets dropped because the send queue exceeded {@link maxDatagramQueueBytes}. */
  readonly droppedCount: number
  /** Sets the handler for incoming packets. `from` is the sender's `host:port`. Excess packets are dropped. */
  handle(handler: (packet: Uint8Array, from: string) => void): void
  /**
   * Sends one packet to `host:port`, and looks up a host name each time. Do not modify the bytes afterwards. Throws
   * `too-large` over {@link maxDatagramBytes}. Does nothing after `close`.
   */
  send(packet: Uint8Array, to: string): void
  /** Closes the socket. Idempotent. */
  close(): Promise<void>
}

/** The maximum UDP payload over IPv4. Packets over about 1,200 bytes may be fragmented. */
export const maxDatagramBytes = 65_507

/** The size limit of a socket's send and receive queues. Further packets are dropped. */
export const maxDatagramQueueBytes = 1024 * 1024

/** TCP, HTTP and command probes for health checks. Each may reject with `timeout` or `aborted`. */
export interface Probes {
  /** Opens a TCP connection to `host:port`, and closes it. Rejects with `unavailable` on failure. */
  tcp(address: string, options: ProbeOptions): Promise<void>
  /**
   * Sends one request on a new connection, without following redirects. Rejects with `unavailable`, or
   * `invalid-argument` for a URL that is not HTTP or HTTPS.
   */
  http(request: HttpProbe, options: ProbeOptions): Promise<HttpProbeReply>
  /**
   * Runs a program without a shell, with only `PATH` in its environment. At the timeout, it kills the program and its
   * children. Rejects with `not-found` if there is no such program.
   */
  command(argv: readonly [string, ...string[]], options: ProbeOptions): Promise<CommandResult>
}

export interface ProbeOptions {
  /** The probe's timeout in milliseconds. */
  readonly timeoutMs: number
  /** Cancels the wait. The call then rejects with `aborted`. */
  readonly signal?: AbortSignal
}

export interface HttpProbe {
  readonly url: string
  /** The HTTP method. Default `'GET'`. */
  readonly method?: 'GET' | 'HEAD' | 'POST'
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
}

export interface HttpProbeReply {
  readonly status: number
  /** The first {@link maxProbeTextBytes} bytes of the body. */
  readonly text: string
}

export interface CommandResult {
  /** The exit code, or `undefined` if a signal killed the process. */
  readonly exitCode: number | undefined
  /** The first {@link maxProbeTextBytes} bytes that the program wrote to its standard output and error. */
  readonly output: string
}

/** The maximum number of bytes kept of a probe's response or output. */
export const maxProbeTextBytes = 4_096

/** The maximum frame size, 16 MiB. A larger frame closes the connection before any of it is buffered. */
export const maxFrameBytes = 16 * 1024 * 1024

/** File access. Paths use `/`, and are relative to the data folder. Errors have the system's error as `cause`. */
export interface Disk {
  /** True on Windows: a file that is open cannot be replaced, and its name may outlast its removal. */
  readonly pinsOpenFiles?: boolean
  /** @internal Returns a disk that can reach a file which the user has named, wherever it is. */
  reaching?(file: string): Disk
  /** Opens a file for reading and writing. A missing file rejects with `not-found`, unless `create` is set. */
  open(path: string, options?: { readonly create?: boolean }): Promise<DiskFile>
  /** Reads a whole file. Rejects with `not-found` if it does not exist. */
  read(path: string): Promise<Uint8Array>
  /** Returns the sorted names of a folder's entries, or none if the folder does not exist. */
  list(directory: string): Promise<string[]>
  /** Makes the folder and its parents. */
  makeDirectory(path: string): Promise<void>
  /** Atomically renames a file, replacing `to`, which must be closed. Durable after {@link Disk.syncDirectory}. */
  rename(from: string, to: string): Promise<void>
  /** Removes a file or an empty folder, if it exists. Durable after {@link Disk.syncDirectory}. */
  remove(path: string): Promise<void>
  /** Returns the free bytes on the folder's file system, or `undefined` if the system does not say. */
  freeBytes(directory: string): Promise<number | undefined>
  /** Makes creations, renames and removals in the folder durable (fsync of the folder). */
  syncDirectory(path: string): Promise<void>
  /**
   * Locks a directory exclusively until the lock is released or the process exits.
   * @throws `conflict`, naming the holder, if another live process has locked it.
   */
  lock(directory: string): Promise<{ release(): Promise<void> }>
  /**
   * Opens the embedded engine in an existing folder, which must be empty if `isNew`. Rejects with `missing-guarantee`
   * if it is not installed, or `corrupt` or `disk-failed`. Without this member, stores stay in memory.
   */
  openEngine?: ((directory: string, isNew: boolean) => Promise<StorageEngine>) | undefined
}

/**
 * An embedded on-disk key-value database, which holds stores that outgrow memory. Keys are byte strings that
 * begin with a letter. It need not detect corruption, because the caller stores checksums.
 */
export interface StorageEngine {
  /** True if recent reads had to wait for the disk. */
  readonly isSlow?: boolean
  /**
   * Returns a read-only snapshot of the records, which stays valid until the engine closes. Pass an `epoch`
   * for records that never change: such a view may include later writes, and only prevents {@link drop} from
   * removing them.
   */
  view(epoch?: number): EngineView
  /**
   * Durably removes the records under `prefix`, and frees their space. It does nothing and resolves with false while
   * a view with `from <= epoch < end` may be in use. Call it after `settle`. Without it, epochs are ignored.
   */
  drop?(prefix: string, from: number, end: number): Promise<boolean>
  /**
   * Writes records atomically; a record without a value is deleted. They are durable only after
   * {@link settle}. Calls must not overlap.
   */
  write(records: readonly EngineRecord[]): Promise<void>
  /**
   * Makes all writes durable and flushes them out of the engine's write-ahead log, where corruption could be
   * mistaken for an incomplete final write.
   */
  settle(): Promise<void>
  /** Closes this handle and releases its resources. */
  close(): Promise<void>
}

export type EngineRecord = readonly [key: string, value: Uint8Array | undefined]

export interface EngineView {
  /** Reads a record, and blocks on the disk if needed. Throws `corrupt` or `disk-failed`. */
  get(key: string): Uint8Array | undefined
  /** Reads several records. It returns a promise instead of blocking for long. */
  getMany?(keys: readonly string[]): FoundRecords | Promise<FoundRecords>
}

export type FoundRecords = readonly (Uint8Array | undefined)[]

export interface DiskFile {
  /** Returns the file's size in bytes. */
  size(): Promise<number>
  /** Reads `length` bytes at `offset`. It returns fewer only at the end of the file. */
  read(offset: number, length: number): Promise<Uint8Array>
  /** Writes the chunks in order, from `offset`. Not durable before `sync`. A failed write may be partly done. */
  write(offset: number, chunks: readonly Uint8Array[]): Promise<void>
  /** Writes and syncs in one call, which can be cheaper than `write` followed by `sync`. */
  writeDurably(offset: number, chunks: readonly Uint8Array[]): Promise<void>
  /** Makes the content and size durable (fdatasync). After a failure, the earlier writes may be lost. */
  sync(): Promise<void>
  /** Sets the size; new bytes are zero. */
  truncate(size: number): Promise<void>
  /** Closes the file. */
  close(): Promise<void>
}

/** Starts worker threads, which keep running while the caller's event loop is blocked. */
export interface Threads {
  /**
   * Starts `entry.run` in a new thread, with its own world (same clock, data folder and network). Node.js loads the
   * module again there, so `run` sees only `data`, which must be structured-cloneable, and its messages.
   */
  start<Data>(entry: ThreadEntry<Data>, data: Data): Thread
}

export interface ThreadEntry<Data> {
  /** `import.meta.url` of the module that exports `run` under the name `exportName`. */
  readonly moduleUrl: string
  readonly exportName: string
  readonly run: (world: World, channel: Channel, data: Data) => void | Promise<void>
}

export interface Thread extends Channel {
  /** Stops the thread at once. Idempotent. */
  stop(): Promise<void>
  /** Called once when the thread ends by itself or by an error. */
  onExit(handler: (error?: Error) => void): void
}

/**
 * A message channel between two threads. Messages must be structured-cloneable, and arrive in order.
 * `SharedArrayBuffer`s in them are shared, not copied.
 */
export interface Channel {
  /** Sends a message to the other thread. */
  post(message: unknown): void
  /** Sets the handler for messages from the other thread. */
  onMessage(handler: (message: unknown) => void): void
}

export type LogLevel = 'debug' | 'info' | 'warn' | 'error'

/** A structured logger. `message` is a constant string, and variable data goes in `fields`. */
export interface Logger {
  /** Writes a log entry with optional structured fields. */
  log(level: LogLevel, message: string, fields?: Readonly<Record<string, unknown>>): void
}
