import { withDefaults } from '../../core/base/with-defaults.ts'
import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Operation } from '../../core/contracts/store.ts'
import type { StoreModel } from '../../core/model/store-model.ts'
import { leaseBytes } from '../../core/model/store-size.ts'
import { accessPrefix, systemPrefix } from '../../core/model/system-keys.ts'
import type { TxnMutation } from '../../core/model/txn.ts'
import type { StoreCommand } from '../../core/model/types.ts'
import { checkRequest, type RequestLimits, requestLimits } from './request-limits.ts'
import { Reserve } from './reserve.ts'
import { type ReserveShare, withoutBlocks } from '../../core/contracts/store-reserve.ts'
import { breaksSeal, sealedError, sealKey, sealsIn } from '../../core/contracts/seals.ts'
import { blobsPrefix } from '../../core/contracts/file-marks.ts'

/** Limits that the leader enforces before a write enters the log. They may safely differ between nodes for a while. */
export interface StoreBounds {
  /**
   * The maximum size of the store in bytes, unless `althing quota` has set another. Default: 8 GiB, or 2 GiB
   * for a store that must fit in memory.
   */
  readonly quotaBytes: number
  /** The maximum number of leases, up to 1,000,000. Default: 200,000. */
  readonly maxLeases: number
  /** The maximum number of keys attached to one lease. Default: 10,000. */
  readonly maxKeysPerLease: number
  /** Request size limits. They cannot exceed `storeLimits`. */
  readonly request: Partial<RequestLimits>
  /** Decides which writes may use a full store's reserved space, so that work in flight can still finish. */
  readonly reserveShare?: ReserveShare
}

export const storeBounds: StoreBounds = {
  quotaBytes: 2 * 1024 ** 3,
  maxLeases: 200_000,
  maxKeysPerLease: 10_000,
  request: {},
}

const diskQuotaBytes = 8 * 1024 ** 3

/** A smaller quota could not hold the writes that one client may have in flight. */
export const minQuotaBytes = 16 * 1024 * 1024
const maxQuotaBytes = 2 ** 50

/** The share of the quota at which the store is nearly full. */
export const softShare = 0.8

// History up to this share of the quota is not counted against writes. `HistoryPolicy` keeps the history smaller, so
// a delete frees its space at once.
const freeHistoryShare = 1 / 8

export interface StoreSpace {
  /** The store's size in bytes, as counted against its quota. */
  readonly bytes: number
  /** The store's quota, in bytes. */
  readonly quotaBytes: number
  /** The store is `nearly-full` from 80% of its quota. When `full`, it rejects writes that need space. */
  readonly state: 'ok' | 'nearly-full' | 'full'
  /** Why writes that need space are rejected, if the cause is not the quota. */
  readonly reason?: string
}

export function spaceOf(
  bytes: number,
  quotaBytes: number,
  reason: string | undefined,
  usedBytes = bytes,
): StoreSpace {
  const isFull = usedBytes >= quotaBytes || reason !== undefined
  const stateWithRoom = bytes >= softShare * quotaBytes ? 'nearly-full' : 'ok'
  return { bytes, quotaBytes, state: isFull ? 'full' : stateWithRoom, reason }
}

/**
 * Decides on the leader, before a command enters the log, whether the store may grow by that command.
 *
 * A full store rejects puts, except those that its {@link Reserve} admits. It still grants leases up to their own
 * limit, because workers and cleanup need them, and accepts puts of system keys, which the cluster runs on. On an
 * almost full disk, only the access control keys are exempt, so that access can always be revoked.
 */
export class StoreAdmission {
  readonly #model: StoreModel
  readonly #bounds: StoreBounds
  readonly #limits: RequestLimits | undefined
  readonly #reserve: Reserve
  /** Whether the larger default quota applies, because the store can move to disk. */
  readonly #hasDiskQuota: () => boolean
  /** The size of the commands that are proposed but not yet applied, which the model does not count yet. */
  #bytesInFlight = 0
  #refusalReason: string | undefined

  constructor(model: StoreModel, bounds: Partial<StoreBounds> = {}, canUseDisk = (): boolean => false) {
    this.#model = model
    this.#reserve = new Reserve((key) => model.get(key), bounds.reserveShare ?? withoutBlocks)
    this.#hasDiskQuota = () => bounds.quotaBytes === undefined && canUseDisk()
    this.#bounds = checkStoreBounds(bounds)
    this.#limits = requestLimits(this.#bounds.request)
  }

  get quotaBytes(): number {
    return this.#model.quotaBytes === 0 && this.#hasDiskQuota() ? diskQuotaBytes : this.memoryQuotaBytes
  }

  get memoryQuotaBytes(): number {
    return this.#model.quotaBytes === 0 ? this.#bounds.quotaBytes : this.#model.quotaBytes
  }

  get space(): StoreSpace {
    return spaceOf(this.#model.bytes, this.quotaBytes, this.#refusalReason, this.#usedBytes())
  }

  /** Rejects growth for a reason other than the quota, such as an almost full disk. `undefined` ends that. */
  refuseGrowth(reason: string | undefined): void {
    this.#refusalReason = reason
    if (reason === undefined) this.#reserve.diskRecovered()
  }

  /** Returns the error to reject the command with, or `undefined` to admit it. */
  refusal(command: StoreCommand, dataBytes: number): AlthingError | undefined {
    if (command.type !== 'txn' && command.type !== 'grantLease') return undefined
    if (this.#limits !== undefined && command.type === 'txn') {
      const problem = checkRequest(command, this.#limits)
      if (problem !== undefined) return problem
    }
    const problem =
      this.#sealProblem(command) ?? this.#leaseProblem(command) ?? this.#spaceProblem(command, dataBytes)
    // A retried command is answered with its first reply, and adds nothing.
    return problem === undefined || this.#model.isRepeat(command) ? undefined : problem
  }

  started(dataBytes: number): void {
    this.#bytesInFlight += dataBytes
  }

  ended(dataBytes: number): void {
    this.#bytesInFlight -= dataBytes
  }

  #usedBytes(): number {
    const { bytes, historyBytes } = this.#model.stats
    return bytes - Math.min(historyBytes, freeHistoryShare * this.quotaBytes)
  }

  /**
   * Rejects writes to a store that a migration has sealed. Keys that list blobs are exempt, so that their upkeep goes
   * on, but a seal on the blobs rejects new ones.
   */
  #sealProblem(command: GrowingCommand): AlthingError | undefined {
    const kv = this.#model.get(sealKey)
    if (kv === undefined || command.type !== 'txn') return undefined
    const { store, blobs } = sealsIn(kv)
    for (const { op, key } of [...command.then, ...command.else].filter(breaksSeal)) {
      if (store !== undefined && !key.startsWith(blobsPrefix)) return sealedError(store)
      if (blobs !== undefined && op === 'put' && key.startsWith(`${blobsPrefix}objects/`))
        return sealedError(blobs)
    }
    return undefined
  }

  /** Rejects growth on a low disk or beyond the quota, unless the reserve admits it. The cheap checks come first. */
  #spaceProblem(command: GrowingCommand, dataBytes: number): AlthingError | undefined {
    if (command.type === 'grantLease') return undefined
    const { bytes, leaseCount } = this.#model
    const { quotaBytes } = this
    if (
      this.#refusalReason !== undefined &&
      grows(command, accessPrefix) &&
      !this.#reserve.admitsOnLowDisk(command, dataBytes)
    )
      return noSpace(this.#refusalReason, { bytes, quotaBytes })
    const addedBytes = this.#bytesInFlight + dataBytes
    if (bytes + addedBytes <= quotaBytes || !grows(command, systemPrefix)) return undefined
    const usedBytes = this.#usedBytes()
    if (usedBytes + addedBytes <= quotaBytes) return undefined
    // Leases are always granted, so they must not use up the reserve.
    if (this.#reserve.admits(command, usedBytes - leaseCount * leaseBytes, addedBytes, quotaBytes))
      return undefined
    return noSpace(
      `the store has ${bytes} bytes, and its quota is ${quotaBytes}: delete data or raise the quota. 'althing doctor' shows what fills it`,
      { bytes, quotaBytes },
    )
  }

  #leaseProblem(command: GrowingCommand): AlthingError | undefined {
    if (command.type === 'grantLease') {
      const { maxLeases } = this.#bounds
      if (this.#model.leaseCount < maxLeases) return undefined
      return noSpace(
        `there are ${maxLeases} leases, the most allowed in one store, so no new lease is granted`,
        { limit: maxLeases },
      )
    }
    return this.#keysPerLeaseProblem(command.then) ?? this.#keysPerLeaseProblem(command.else)
  }

  #keysPerLeaseProblem(operations: readonly Operation[]): AlthingError | undefined {
    const limit = this.#bounds.maxKeysPerLease
    for (const operation of operations) {
      if (operation.op !== 'put' || typeof operation.lease !== 'number' || operation.lease === 0) continue
      if (this.#model.leaseKeyCount(operation.lease) >= limit)
        return noSpace(`lease ${operation.lease} has ${limit} keys, the most allowed`, { limit })
    }
    return undefined
  }
}

type GrowingCommand = Extract<StoreCommand, { type: 'txn' | 'grantLease' }>

function grows(command: TxnMutation, exemptPrefix: string): boolean {
  const isGrowth = (operation: Operation): boolean =>
    operation.op === 'put' && !operation.key.startsWith(exemptPrefix)
  return command.then.some(isGrowth) || command.else.some(isGrowth)
}

function noSpace(message: string, details: Readonly<Record<string, number>>): AlthingError {
  return refusal('no-space', message, details)
}

/** Validates the bounds, and fills in the defaults. */
export function checkStoreBounds(given: Partial<StoreBounds>): StoreBounds {
  assertKnownOptions(given, [...Object.keys(storeBounds), 'reserveShare'])
  const bounds = withDefaults(storeBounds, given)
  validateQuota(bounds.quotaBytes)
  validateBound('maxLeases', bounds.maxLeases, 1_000_000)
  validateBound('maxKeysPerLease', bounds.maxKeysPerLease, 1_000_000)
  requestLimits(bounds.request)
  return bounds
}

export function validateQuota(bytes: number): void {
  if (Number.isSafeInteger(bytes) && bytes >= minQuotaBytes && bytes <= maxQuotaBytes) return
  throw invalidArgument('quotaBytes', bytes, `an integer from ${minQuotaBytes} to ${maxQuotaBytes}`)
}

function validateBound(field: string, value: number, max: number): void {
  if (Number.isSafeInteger(value) && value >= 1 && value <= max) return
  throw invalidArgument(field, value, `an integer from 1 to ${max}`)
}

/** Returns a store's options with the reserve policy of the blocks that it is opened with. */
export function withReserve<Options extends { readonly bounds?: Partial<StoreBounds> }>(
  options: Options,
  { reserveShare }: Pick<StoreBounds, 'reserveShare'>,
): Options {
  return { ...options, bounds: { ...options.bounds, reserveShare } }
}
