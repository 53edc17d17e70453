// Runs a validated etcd transaction. Most are "plain": they become one store transaction. The others have inner
// transactions, compare ranges or leases, or keep a value or lease in a put. An `Attempt` decides those on a read of
// one revision, and then commits if the facts that decided them still hold.
import { isAsRead, isPresent } from '../../core/block/key-operations.ts'
import { ifError } from '../../core/contracts/errors.ts'
import type { Compare, KeyRange, KeyValue, ReadOptions, TxnReply } from '../../core/contracts/store.ts'
import {
  compareTarget,
  type ReceivedOperation,
  type ReceivedTxn,
  type SentOperationResponse,
  type SentTxnResponse,
} from '../../engines/etcd/messages.ts'
import type { EtcdCall } from './etcd-call.ts'
import { etcdError } from './etcd-status.ts'
import { GrpcError } from './grpc/grpc-error.ts'
import { keyRangeOf, readRange, readSerializable } from './ranges.ts'
import { Branch } from './txn-branch.ts'
import { type EtcdCompare, evaluateCompare, storeCompareOf, type Verdict } from './txn-compares.ts'

/** The branch that a transaction takes, and those of its inner transactions. `undefined` marks a plain operation. */
interface Path {
  readonly succeeded: boolean
  readonly inner: readonly (Path | undefined)[]
}

/** Each failed attempt means that another client's write has gone through. */
const maxAttempts = 200
const unguardedRange =
  'althing: a writing transaction cannot use a range comparison whose result a newly created key could change; compare single keys instead'

export async function runTxn(call: EtcdCall, txn: ReceivedTxn): Promise<SentTxnResponse> {
  const compare = txn.compare.map(storeCompareOf)
  if (compare.every((each) => each !== undefined) && txn.success.every(isPlain) && txn.failure.every(isPlain))
    return await runPlain(call, txn, compare)
  for (let attempts = 0; attempts < maxAttempts && !call.grpc.isEnded; attempts++) {
    const response = await new Attempt(call).run(txn)
    if (response !== undefined) return response
  }
  throw etcdError('tooManyRequests')
}

function isPlain({ txn, put }: ReceivedOperation): boolean {
  return txn === undefined && (put === undefined || !(put.ignoreValue || put.ignoreLease))
}

async function runPlain(
  call: EtcdCall,
  txn: ReceivedTxn,
  compare: readonly Compare[],
): Promise<SentTxnResponse> {
  const success = await Branch.of(call, txn.success)
  const failure = await Branch.of(call, txn.failure)
  const all = [...txn.success, ...txn.failure]
  const isSerializable = all.length > 0 && all.every(({ range }) => range?.serializable)
  const run = (options: ReadOptions): Promise<TxnReply> =>
    call.txn({ compare, then: success.operations, else: failure.operations }, options)
  const reply = await (isSerializable ? readSerializable(call, run) : run(call.options))
  const { succeeded, revision } = reply
  return {
    header: call.header(revision),
    succeeded,
    responses: await (succeeded ? success : failure).responses(reply),
  }
}

/** One optimistic attempt. As in etcd, all comparisons, also inner ones, see the store before the transaction. */
class Attempt {
  readonly #call: EtcdCall
  readonly #operations: ReceivedOperation[] = []
  /** The conditions under which this attempt's decisions still hold at the commit. */
  readonly #guards: Compare[] = []
  /** False once a decision rests on a fact that the store cannot check at the commit. */
  #hasAllGuards = true
  /** The revision of the first read, which all later reads use. */
  #revision: Promise<number> | undefined

  constructor(call: EtcdCall) {
    this.#call = call
  }

  /** Decides and commits. Returns `undefined`, and applies nothing, if the store has changed meanwhile. */
  async run(txn: ReceivedTxn): Promise<SentTxnResponse | undefined> {
    const call = this.#call
    const path = await this.#decide(txn).catch(ifError('compacted'))
    if (path === undefined) return undefined
    const branch = await Branch.of(call, this.#operations)
    const reply = await this.#commit(branch)
    if (!reply.succeeded) return undefined
    const responses = await branch.responses(reply)
    return { ...responseOf(path, responses.values()), header: call.header(reply.revision) }
  }

  async #commit({ operations }: Branch): Promise<TxnReply> {
    const revision = await this.#revision
    // A transaction that only reads needs no guards: it reads at the revision that decided it.
    if (revision !== undefined && operations.every((operation) => operation.op === 'range')) {
      const then = operations.map((range) => ({ revision, ...range }))
      const newest = Math.max(revision, ...then.map((range) => range.revision))
      const reply = await this.#call.txn({ then })
      // If a range names a later revision than the comparisons saw, the attempt is repeated so that they see it too.
      return { ...reply, revision, succeeded: newest === revision }
    }
    if (!this.#hasAllGuards) throw new GrpcError('unimplemented', unguardedRange)
    return await this.#call.txn({ compare: this.#guards, then: operations })
  }

  async #decide(txn: ReceivedTxn): Promise<Path> {
    const verdicts = await Promise.all(txn.compare.map((compare) => this.#evaluate(compare)))
    const failed = verdicts.filter(({ holds }) => !holds)
    // To guard a failure, one comparison that still fails is enough.
    const deciding =
      failed.length === 0 ? verdicts : [failed.find(({ guards }) => guards !== undefined) ?? failed[0]]
    for (const verdict of deciding) {
      if (verdict?.guards === undefined) this.#hasAllGuards = false
      else this.#guards.push(...verdict.guards)
    }
    const succeeded = failed.length === 0
    const inner: (Path | undefined)[] = []
    for (const operation of succeeded ? txn.success : txn.failure) {
      if (operation.txn === undefined) this.#operations.push(await this.#resolvePut(operation))
      inner.push(operation.txn && (await this.#decide(operation.txn)))
    }
    return { succeeded, inner }
  }

  async #evaluate(compare: EtcdCompare): Promise<Verdict> {
    const kvs = await this.#read(keyRangeOf(compare), { keysOnly: compare.target !== compareTarget.value })
    await this.#call.endpoint.leaseIds.reach(kvs)
    return evaluateCompare(compare, kvs, (await this.#revision) ?? 0, this.#call.endpoint.leaseIds)
  }

  /** Resolves a put that keeps its key's value or lease. That key must exist. */
  async #resolvePut(operation: ReceivedOperation): Promise<ReceivedOperation> {
    const { put } = operation
    if (put === undefined || isPlain(operation)) return operation
    const { key, ignoreValue } = put
    const [kv] = await this.#read({ key }, { keysOnly: !ignoreValue })
    if (kv === undefined) throw etcdError('keyNotFound')
    this.#guards.push(ignoreValue ? isAsRead(key, kv) : isPresent(key))
    return ignoreValue ? { ...operation, put: { ...put, value: kv.value } } : operation
  }

  async #read(range: KeyRange, { keysOnly }: { keysOnly: boolean }): Promise<readonly KeyValue[]> {
    const call = this.#call
    if (this.#revision !== undefined)
      return (await readRange(call, { ...range, keysOnly, revision: await this.#revision }, call.options)).kvs
    const first = readRange(call, { ...range, keysOnly }, call.options)
    this.#revision = first.then(({ revision }) => revision)
    await this.#revision
    return (await first).kvs
  }
}

function responseOf(
  { succeeded, inner }: Path,
  plain: Iterator<SentOperationResponse, undefined>,
): SentTxnResponse {
  const responses = inner.map((path) =>
    path === undefined ? (plain.next().value ?? {}) : { txn: responseOf(path, plain) },
  )
  return { header: {}, succeeded, responses }
}
