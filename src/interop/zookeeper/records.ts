// The messages of ZooKeeper's client protocol, 3.4 to 3.9, for both directions. A connection begins with
// `connectRequest` and `connectReply`. Each later frame is a header and the body of its operation; a reply with an
// error has no body. An xid numbers a request, and a zxid a change of the data.
import {
  bigLong,
  bool,
  buffer,
  int,
  type Jute,
  type JuteValue,
  long,
  malformed,
  record,
  text,
  trailing,
  vector,
} from './jute.ts'

export const errorNumbers = {
  ok: 0,
  systemError: -1,
  runtimeInconsistency: -2,
  connectionLoss: -4,
  marshallingError: -5,
  unimplemented: -6,
  badArguments: -8,
  noNode: -101,
  noAuth: -102,
  badVersion: -103,
  noChildrenForEphemerals: -108,
  nodeExists: -110,
  notEmpty: -111,
  sessionExpired: -112,
  invalidAcl: -114,
  authFailed: -115,
  sessionMoved: -118,
  notReadOnly: -119,
  noWatcher: -121,
  quotaExceeded: -125,
  throttled: -127,
} as const

/** Frames with these ids are outside the numbering of a client's requests. */
export const specialXids = { event: -1, ping: -2, auth: -4, setWatches: -8 } as const

export const eventTypes = { created: 1, deleted: 2, dataChanged: 3, childrenChanged: 4 } as const
export const connectedState = 3
export const addWatchModes = { persistent: 0, recursive: 1 } as const
export const watcherTypes = { children: 1, data: 2, any: 3, persistent: 4, recursive: 5 } as const

export const connectRequest = record({
  protocolVersion: int,
  lastZxidSeen: long,
  timeoutMs: int,
  sessionId: bigLong,
  password: buffer,
  readOnly: trailing(bool),
})
export const connectReply = record({
  protocolVersion: int,
  timeoutMs: int,
  sessionId: bigLong,
  password: buffer,
  readOnly: trailing(bool),
})
export const requestHeader = record({ xid: int, opcode: int })
export const replyHeader = record({ xid: int, zxid: long, error: int })
export const watcherEvent = record({ type: int, state: int, path: text })

export const stat = record({
  czxid: long,
  mzxid: long,
  ctime: long,
  mtime: long,
  version: int,
  cversion: int,
  aversion: int,
  ephemeralOwner: bigLong,
  dataLength: int,
  numChildren: int,
  pzxid: long,
})
const acl = vector(record({ perms: int, scheme: text, id: text }))
const texts = vector(text)
const nothing = record({})
const path = record({ path: text })
const watchedPath = record({ path: text, watch: bool })
const pathAtVersion = record({ path: text, version: int })
const watcher = record({ path: text, type: int })
const onlyStat = record({ stat })
const dataAndStat = record({ data: buffer, stat })
const creation = { path: text, data: buffer, acl, flags: int }
const created = record({ path: text, stat })
const oneShotWatches = { relativeZxid: long, data: texts, exist: texts, child: texts }

function operation<Request, Reply>(opcode: number, request: Jute<Request>, reply: Jute<Reply>) {
  return { opcode, request, reply } as const
}

/** The operations that a `multi` or a `multiRead` may contain. */
const steps = {
  create: operation(1, record(creation), path),
  delete: operation(2, pathAtVersion, nothing),
  getData: operation(4, watchedPath, dataAndStat),
  setData: operation(5, record({ path: text, data: buffer, version: int }), onlyStat),
  getChildren: operation(8, watchedPath, record({ children: texts })),
  check: operation(13, pathAtVersion, nothing),
  create2: operation(15, record(creation), created),
  createContainer: operation(19, record(creation), created),
  createTTL: operation(21, record({ ...creation, ttl: long }), created),
}
const stepsAndError = { ...steps, error: operation(-1, nothing, record({ error: int })) }

type Side = 'request' | 'reply'
type Table = Record<string, { readonly opcode: number } & Record<Side, Jute<unknown>>>
/** The union of `{ op, body }` for the requests, or the replies, of all operations in a table. */
type Tagged<Of extends Table, Which extends Side> = {
  [Name in keyof Of]: { readonly op: Name; readonly body: JuteValue<Of[Name][Which]> }
}[keyof Of]

export type Step = Tagged<typeof steps, 'request'>
export type StepResult = Tagged<typeof stepsAndError, 'reply'>

const stepHeader = record({ opcode: int, isDone: bool, error: int })

function namesByOpcode<Of extends Table>(table: Of): ReadonlyMap<number, keyof Of & string> {
  return new Map(Object.entries(table).map(([name, { opcode }]) => [opcode, name]))
}

/** Encodes a list of steps, each after a header, and a last header that says "done". */
function stepList<Of extends Table, Which extends Side>(
  table: Of,
  side: Which,
): Jute<readonly Tagged<Of, Which>[]> {
  const names = namesByOpcode(table)
  const entry = (name: keyof Of): Table[string] => table[name] as Table[string]
  return {
    read(reader) {
      const list: unknown[] = []
      for (let header = stepHeader.read(reader); !header.isDone; header = stepHeader.read(reader)) {
        const op = names.get(header.opcode)
        if (op === undefined)
          throw malformed(`has the unsupported operation ${header.opcode} inside a multi request`)
        list.push({ op, body: entry(op)[side].read(reader) })
      }
      return list as Tagged<Of, Which>[]
    },
    write(writer, list) {
      for (const { op, body } of list) {
        const error = side === 'request' ? -1 : ((body as { error?: number }).error ?? 0)
        stepHeader.write(writer, { opcode: entry(op).opcode, isDone: false, error })
        entry(op)[side].write(writer, body)
      }
      stepHeader.write(writer, { opcode: -1, isDone: true, error: -1 })
    },
  }
}

const stepRequests = stepList(steps, 'request')
const stepResults = stepList(stepsAndError, 'reply')

export const operations = {
  ...steps,
  exists: operation(3, watchedPath, onlyStat),
  getACL: operation(6, path, record({ acl, stat })),
  setACL: operation(7, record({ path: text, acl, version: int }), onlyStat),
  sync: operation(9, path, path),
  ping: operation(11, nothing, nothing),
  getChildren2: operation(12, watchedPath, record({ children: texts, stat })),
  multi: operation(14, stepRequests, stepResults),
  reconfig: operation(16, record({ joining: text, leaving: text, members: text, from: long }), dataAndStat),
  checkWatches: operation(17, watcher, nothing),
  removeWatches: operation(18, watcher, nothing),
  multiRead: operation(22, stepRequests, stepResults),
  auth: operation(100, record({ type: int, scheme: text, auth: buffer }), nothing),
  setWatches: operation(101, record(oneShotWatches), nothing),
  sasl: operation(102, record({ token: buffer }), record({ token: buffer })),
  getEphemerals: operation(103, record({ prefix: text }), record({ paths: texts })),
  getAllChildrenNumber: operation(104, path, record({ count: int })),
  setWatches2: operation(105, record({ ...oneShotWatches, persistent: texts, recursive: texts }), nothing),
  addWatch: operation(106, record({ path: text, mode: int }), record({ error: int })),
  whoAmI: operation(107, nothing, record({ identities: vector(record({ scheme: text, user: text })) })),
  closeSession: operation(-11, nothing, nothing),
}

export type OperationName = keyof typeof operations
export type RequestOf<Name extends OperationName> = JuteValue<(typeof operations)[Name]['request']>
export type ReplyOf<Name extends OperationName> = JuteValue<(typeof operations)[Name]['reply']>
export type Request = Tagged<typeof operations, 'request'>
export type WireStat = JuteValue<typeof stat>
export type ConnectRequest = JuteValue<typeof connectRequest>

export const operationNames = namesByOpcode(operations)
