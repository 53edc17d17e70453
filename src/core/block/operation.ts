import type { z } from 'zod'
import type { Blobs } from '../contracts/blobs.ts'
import type { Log } from '../contracts/log.ts'
import type { CallOptions, Store } from '../contracts/store.ts'
import type { Disk, World } from '../contracts/world.ts'
import type { SecretKeys } from '../contracts/secret-keys.ts'

/** What an operation takes, by name. */
export type Fields = Readonly<Record<string, z.ZodType>>

/** Returns the store behind the name of a home of actors. The caller does not close it. */
export type OpenHome = (name: string) => Promise<Store>

/** What the place that runs an operation gives it: a node for its HTTP callers, or a command. */
export interface OperationContext {
  /** The store, with the rights of who asks. */
  readonly store: Store
  readonly world: World
  /** Where topics are kept, with the rights of who asks. Default: in the store's own log. */
  readonly openLog?: (() => Promise<Log>) | undefined
  /** Where the bytes of files are kept, with the rights of who asks. Default: in the store's own blobs. */
  readonly openBlobs?: (() => Promise<Blobs>) | undefined
  /** Absent where only the main store can be reached. */
  readonly openHome?: OpenHome | undefined
  /** Any folder of this machine. Only a command has it: a node opens no files for its callers. */
  readonly openDisk?: ((folder: string) => Disk) | undefined
  /** Shows a line to the user. Only a command has it. */
  readonly warn?: ((text: string) => void) | undefined
  /** Callers may register health checks that run a program. */
  readonly allowsScripts?: boolean | undefined
  /** Throws `invalid-argument` or `not-found` where the keys that were set up cannot be read. */
  secrets(): SecretKeys
  /** The name to record for a change: that of who has signed in, else the given one. `undefined`: nobody is named. */
  signer(given: string | undefined): string | undefined
  /** Asks a node for what is in no store. Absent where the store is no cluster's. */
  ask?(call: string, argument: unknown): Promise<unknown>
}

/**
 * One thing that users and operators can do with a block. The HTTP route, its entry in the OpenAPI document, the command and the console's client follow from
 * it.
 */
export interface Operation<Input extends Fields = Fields, Answer extends z.ZodType = z.ZodType> {
  /** A `read` changes nothing. */
  readonly kind: 'read' | 'change'
  /** One line: it stands in the help of the command too. */
  readonly summary: string
  readonly description?: string
  readonly input?: Input
  readonly answer: Answer
  /** The HTTP headers that `run` may set. */
  readonly headers?: readonly string[]
  /** Where it differs from `GET` (a read) or `POST` `/BLOCK/{name}/OPERATION`, as in `DELETE /cron/{name}`. */
  readonly http?: `${'GET' | 'PUT' | 'POST' | 'DELETE'} /${string}`
  /** Of the OpenAPI document. Default: the names of block and operation. */
  readonly id?: string
  /** Of the body of a request. Default 8 KiB. With 0, the input comes in the query. */
  readonly bytesMax?: number
  /** Who may ask for it. Default: whoever has signed in, as the keys allow. `'overview'`: who may read every key, and operators. `'operator'`: who has the right `admin`. */
  readonly access?: 'overview' | 'operator'
  /** The audit log has a line for each call. Default: for each change. Not where the input may hold secrets. */
  readonly isAudited?: boolean
  /** What the command takes where its user gives nothing. Other fields that are needed are its arguments, in their order. */
  readonly commandDefaults?: Readonly<Record<string, string>>
  /** The answer as a terminal shows it. Default: as JSON. */
  show?(answer: Sent<z.output<Answer>>, input: Given<Input>, nowMs: number): string
  /** Text that precedes that of `show`. It goes to standard error, so that scripts can rely on the output. */
  remark?(answer: Sent<z.output<Answer>>, input: Given<Input>): string
  run(context: OperationContext, input: Given<Input>, call: OperationCall): Promise<Sent<z.output<Answer>>>
}

export interface OperationCall extends CallOptions {
  /** Present over HTTP, if the operation declares `headers`. */
  setHeader?(name: string, value: string): void
}

/** All that a block's module of operations exports. */
export interface BlockOperations {
  /** What one does with the block, for the help of its command. */
  readonly about: string
  /** In the OpenAPI document. Default: the block's name. */
  readonly tag?: string
  readonly operations: Readonly<Record<string, Operation>>
}

export type Given<Input extends Fields> = {
  readonly [Name in keyof Input]: z.output<Input[Name]>
}

/** Values that are sent, and changed by nobody. */
export type Sent<T> = 0 extends 1 & T
  ? T
  : T extends object
    ? { readonly [Name in keyof T]: Sent<T[Name]> }
    : T

/** The operations as a client calls them. */
export type ClientOf<Operations, Options = never> = {
  readonly [Name in keyof Operations]: Operations[Name] extends Operation<infer Input, infer Answer>
    ? (
        ...given: Record<never, never> extends Asked<Input>
          ? [input?: Asked<Input>, options?: Options]
          : [input: Asked<Input>, options?: Options]
      ) => Promise<Sent<z.output<Answer>>>
    : never
}

type Asked<Input extends Fields> = Readonly<z.input<z.ZodObject<Input>>>

type Declaration<Service, Input extends Fields, Answer extends z.ZodType> = Omit<
  Operation<Input, Answer>,
  'kind' | 'run'
> & {
  run(service: Service, input: Given<Input>, call: OperationCall): Promise<Sent<z.output<Answer>>>
}

/** Declares operations on a service, which is made once for each desk. */
export function operationsOn<Service>(make: (context: OperationContext) => Service) {
  const services = new WeakMap<OperationContext, { readonly service: Service }>()
  const serviceAt = (context: OperationContext): Service => {
    const made = services.get(context) ?? { service: make(context) }
    services.set(context, made)
    return made.service
  }
  const declare =
    (kind: Operation['kind']) =>
    <Answer extends z.ZodType, Input extends Fields = Record<never, never>>(
      declaration: Declaration<Service, Input, Answer>,
    ): Operation<Input, Answer> => ({
      ...declaration,
      kind,
      run: (context, input, call) => declaration.run(serviceAt(context), input, call),
    })
  return { read: declare('read'), change: declare('change') }
}

type Plain<T> = T extends readonly (infer Item)[]
  ? Plain<Item>[]
  : T extends object
    ? { -readonly [Key in keyof T]: Plain<T[Key]> }
    : T

/**
 * The schema of values of this type: `satisfies Describes<T>` makes the compiler compare the two, so that a field added to the type and forgotten in the schema
 * does not pass.
 */
export type Describes<T> = z.ZodType<Plain<T>>

/** The type of a schema's values. Published types use {@link Describes} instead, so that they need no zod. */
export type Described<Schema> = Sent<z.output<Schema>>
