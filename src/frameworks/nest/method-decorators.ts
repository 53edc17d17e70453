// Decorators for NestJS. They wrap the method itself, so they work on providers and job handlers as well as routes.
import { AsyncLocalStorage } from 'node:async_hooks'
import { HttpException, Inject } from '@nestjs/common'
import type { Cache, WrapOptions } from '../../blocks/cache/cache-types.ts'
import { keyOfArguments } from '../../blocks/cache/key-of-arguments.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { assertKnownOptions, warnOnce } from '../../core/contracts/known-options.ts'
import type { Lock } from '../../blocks/locks/lock-types.ts'
import { checkLockRules, type LockRules, RouteLock } from '../locks/route-lock.ts'
import { metadata } from './metadata.ts'
import type { NestRoot } from './nest-root.ts'
import { cacheToken, queueToken, rootToken, workflowToken } from './tokens.ts'

/** A decorator for methods that return a promise. */
export type AsyncMethodDecorator = <Method extends (...given: never[]) => Promise<unknown>>(
  target: object,
  key: string | symbol,
  descriptor: TypedPropertyDescriptor<Method>,
) => void

interface CachedMethod {
  readonly cache: string
  readonly method: string | symbol
}

const cachedKey = 'althing/cached'
/** For each cache and method's name, the one instance that has the method, or `null` if there are several. */
const owners = new WeakMap<object, Map<string, object | null>>()
/** Classes that NestJS creates for each request or consumer. */
const scopedClasses = new WeakSet<object>()
const locks = new AsyncLocalStorage<Lock>()

/** Injects a queue of `AlthingModule.forFeature`. */
export function InjectQueue(name: string): PropertyDecorator & ParameterDecorator {
  return Inject(queueToken(name))
}

/** Injects the handle of a workflow of `AlthingModule.forFeature`. */
export function InjectWorkflow(name: string): PropertyDecorator & ParameterDecorator {
  return Inject(workflowToken(name))
}

/** Injects a cache of `AlthingModule.forFeature`. */
export function InjectCache(name: string): PropertyDecorator & ParameterDecorator {
  return Inject(cacheToken(name))
}

/**
 * Runs the method while holding a lock. If `name` is a function, it receives the method's arguments.
 * @throws `HttpException` if the lock cannot be acquired, with status 409 if someone else holds it.
 */
export function Locked<Given extends readonly unknown[]>(
  name: string | ((...given: Given) => string | Promise<string>),
  rules: LockRules = {},
): AsyncMethodDecorator {
  assertKnownOptions(rules, ['mode', 'ttl', 'waitTimeout'])
  checkLockRules(name, rules)
  const nameOf = typeof name === 'string' ? name : (given: Given) => name(...given)
  return wrapping<NestRoot, Given>(rootToken, async ({ althing }, given, call) => {
    const end = await new RouteLock({ ...rules, althing, name: nameOf }).run(given, (lock) =>
      locks.run(lock, call),
    )
    if ('value' in end) return end.value
    const failure = new HttpException({ error: end.error.toJSON() }, end.status, { cause: end.error })
    throw Object.assign(failure, { message: end.error.message })
  })
}

/** The lock of the innermost `@Locked` method that is running, for its `fence`. Throws `invalid-argument` outside of one. */
export function currentLock(): Lock {
  const lock = locks.getStore()
  if (lock === undefined)
    throw refusal('invalid-argument', 'currentLock() was called outside of a @Locked method')
  return lock
}

/**
 * Keeps the method's results in a cache of `AlthingModule.forFeature`. The default key is the method's name with its arguments.
 * That cannot tell instances apart, so a class that has several is cached only with a `key`.
 */
export function Cached<Given extends readonly unknown[]>(
  cache: string,
  options: WrapOptions<Given> = {},
): AsyncMethodDecorator {
  assertKnownOptions(options, ['key', 'ttl', 'tags'])
  const { key, ...keep } = options
  const wrap = wrapping<Cache<unknown>, Given>(
    cacheToken(cache),
    async (values, given, call, method, owner) => {
      // The check at start-up misses the classes of lazy modules, so each call checks too.
      if (key === undefined && isAmbiguous(values, cache, method, owner)) return await call()
      return await values.getOrLoad(key?.(...given) ?? `${method}${keyOfArguments(...given)}`, call, keep)
    },
  )
  return (target, method, descriptor) => {
    if (key === undefined)
      metadata().defineMetadata(cachedKey, [...cachedOf(target), { cache, method }], target)
    wrap(target, method, descriptor)
  }
}

/** Registers every `@Cached` instance at start-up, so that a clash is known before one can get another's results. */
export function findCachedClashes(instances: readonly unknown[]): void {
  for (const instance of instances) {
    if (typeof instance !== 'object' || instance === null) continue
    for (const { cache, method } of cachedOf(instance)) {
      const values = Reflect.get(instance, Symbol.for(cacheToken(cache))) as object | undefined
      // For a scoped class, NestJS lists a placeholder into which nothing was injected.
      if (values === undefined) scopedClasses.add(instance.constructor)
      isAmbiguous(values ?? instances, cache, methodName(instance, method), instance)
    }
  }
}

function cachedOf(target: object): readonly CachedMethod[] {
  return (metadata().getMetadata(cachedKey, target) as readonly CachedMethod[] | undefined) ?? []
}

/** Registers the instance, and returns whether several share this method's cache keys. None is then cached. */
function isAmbiguous(values: object, cache: string, method: string, instance: object): boolean {
  const known = owners.get(values) ?? new Map<string, object | null>()
  const isOnly =
    (!known.has(method) || known.get(method) === instance) && !scopedClasses.has(instance.constructor)
  owners.set(values, known.set(method, isOnly ? instance : null))
  if (!isOnly)
    warnOnce(
      'ALTHING_AMBIGUOUS_CACHE_KEY',
      `${method} ${cache}`,
      `several instances or classes have @Cached('${cache}') on ${method}, so none is cached: give it a key that names all that its result depends on`,
    )
  return !isOnly
}

function methodName(instance: object, key: string | symbol): string {
  return `${instance.constructor.name}.${String(key)}`
}

/** Makes a decorator that has NestJS inject `token` into the class, and replaces the method with `around`. */
function wrapping<Injected, Given extends readonly unknown[]>(
  token: string,
  around: (
    injected: Injected,
    given: Given,
    call: () => unknown,
    method: string,
    owner: object,
  ) => Promise<unknown>,
): AsyncMethodDecorator {
  return (target, key, descriptor: PropertyDescriptor) => {
    const property = Symbol.for(token)
    Inject(token)(target, property)
    const original = descriptor.value as (...given: Given) => unknown
    async function wrapped(this: object, ...given: Given): Promise<unknown> {
      const method = methodName(this, key)
      const injected = Reflect.get(this, property) as Injected | undefined
      if (injected === undefined) {
        const advice = 'let NestJS create the class instead of calling new'
        throw refusal('invalid-argument', `${method} needs the ${token}, which was not injected: ${advice}`)
      }
      return await around(injected, given, () => Reflect.apply(original, this, given), method, this)
    }
    // Decorators below this one, such as `@Get`, have marked the function.
    for (const each of metadata().getOwnMetadataKeys(original))
      metadata().defineMetadata(each, metadata().getMetadata(each, original), wrapped)
    descriptor.value = Object.defineProperty(wrapped, 'name', { value: original.name })
  }
}
