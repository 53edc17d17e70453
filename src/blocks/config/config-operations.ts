// The operations of the config block, from which its HTTP routes and most of its commands are made.
import { z } from 'zod'
import { invalidArgument, refusal, ifError, isAlthingError } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { type Describes, type OperationContext, operationsOn } from '../../core/block/operation.ts'
import { namedObject, optional, whole, wholeFrom } from '../../core/block/operation-fields.ts'
import { configRequirements, ConfigService } from './config.ts'
import type {
  ConfigDifference,
  ConfigDocument,
  ConfigVersion,
  EffectiveConfig,
  HistoryItem,
  InstanceReport,
  ScopeSummary,
} from './config-types.ts'
import type { ConfigWriteOptions } from './config-writer.ts'
import { formatHistory, formatInstances, formatScopes } from './format-config.ts'
import type { JsonSchema } from '../../core/schemas/json-schema.ts'
import { currentRange, scopeOfCurrentKey } from './config-record.ts'
import { didYouMean } from '../../core/contracts/no-such-name.ts'

export const about = 'manage the settings of services: versions, releases, secrets'

const stale = z
  .literal(true)
  .optional()
  .describe(
    'true if the cluster has no quorum, so the response comes from one replica and may be out of date',
  )
const anyJson = z.any()
const labels = z.record(z.string(), z.string())

const shownValue = z.union([
  z.object({ value: anyJson, isSecret: z.literal(false) }),
  z.object({
    isSecret: z.literal(true),
    key: z.string().describe('id of the master key that encrypts the secret'),
    value: anyJson.optional(),
  }),
])

const shownValues = z.record(z.string(), shownValue)

const cause = z.union([
  z.object({ kind: z.enum(['write', 'schema']) }),
  z.object({ kind: z.enum(['rollback', 'abort']), of: whole }),
])

const versionInfo = {
  version: whole,
  cause: cause as z.ZodType<ConfigVersion['cause']>,
  author: z.string(),
  message: z.string(),
  atMs: z.number(),
}

const rule = {
  share: z.number().describe('percentage of the instances that get the staged version'),
  match: labels.optional(),
}

const step = z.object({
  step: z.enum(['staged', 'widened', 'promoted', 'aborted']),
  ...rule,
  author: z.string(),
  message: z.string(),
  atMs: z.number(),
})

const configVersion = namedObject('ConfigVersion', {
  ...versionInfo,
  values: shownValues,
  instances: z.record(z.string(), shownValues).describe('per-instance overrides, by instance id'),
}) satisfies Describes<ConfigVersion>

const configDocument = namedObject('ConfigDocument', {
  scope: z.string(),
  latest: whole.describe('latest version, or 0 if nothing has been written yet'),
  stable: configVersion,
  staged: z.object({ version: configVersion, ...rule, steps: z.array(step) }).optional(),
  schema: z.record(z.string(), anyJson).optional(),
  stale,
}) satisfies Describes<ConfigDocument>

const historyItem = namedObject('ConfigHistoryItem', {
  ...versionInfo,
  steps: z.array(step),
}) satisfies Describes<HistoryItem>

const configDifference = namedObject('ConfigDifference', {
  key: z.string(),
  instance: z.string().optional(),
  before: shownValue.optional(),
  after: shownValue.optional(),
}) satisfies Describes<ConfigDifference>

const effectiveConfig = namedObject('EffectiveConfig', {
  service: z.string(),
  instance: z.string().optional(),
  version: whole,
  globalVersion: whole,
  values: z.record(
    z.string(),
    z.intersection(shownValue, z.object({ layer: z.enum(['global', 'service', 'instance']) })),
  ),
  stale,
}) satisfies Describes<EffectiveConfig>

const instanceReport = namedObject('ConfigInstance', {
  service: z.string(),
  instance: z.string(),
  labels,
  place: z
    .number()
    .describe(
      "the instance's position in rollouts, from 0 to 100; it gets a new version once the rollout percentage exceeds this number",
    ),
  version: whole,
  globalVersion: whole,
  source: z.enum(['store', 'local-copy', 'none']),
  problem: z
    .object({
      kind: z.enum(['schema', 'secret', 'behind', 'local-copy', 'unreadable']),
      message: z.string(),
      version: whole.optional(),
    })
    .optional(),
  sinceMs: z.number(),
}) satisfies Describes<InstanceReport>

const scopeSummary = namedObject('ConfigScope', {
  scope: z.string().describe('name of a service, or * for the global layer that all services share'),
  latest: whole,
  stable: whole,
  staged: z.object({ version: whole, ...rule }).optional(),
  keys: whole,
  hasSchema: z.boolean(),
  author: z.string(),
  atMs: z.number(),
  stale,
}) satisfies Describes<ScopeSummary>

const scope = z
  .string()
  .min(1)
  .describe('name of a service, or * for the global layer that all services share')

const signature = {
  author: optional.string(
    'author to record in the history; required unless the caller is authenticated, whose name is recorded too',
  ),
  message: z.string().optional(),
  expectedVersion: wholeFrom(0)
    .optional()
    .describe('fail with `conflict` unless this is still the latest version (0 if there is none)'),
}

const releaseRule = {
  share: optional.number('percentage of the instances that get the staged version'),
  match: labels.optional().describe('release the version to the instances that have all these labels'),
}

const release = z
  .strictObject(releaseRule)
  .optional()
  .describe('stage the version: only these instances run it until it is promoted')

const labelsField = z
  .string()
  .regex(/^[^=,]+=[^=,]*(,[^=,]+=[^=,]*)*$/, 'labels such as zone=north,disk=ssd')
  .transform(
    (pairs): Record<string, string> =>
      Object.fromEntries(pairs.split(',').map((pair) => pair.split('=') as [string, string])),
  )

interface Signature {
  readonly author?: string | undefined
  readonly message?: string | undefined
  readonly expectedVersion?: number | undefined
}

/** The config service as operations use it. It encrypts secrets with the context's keys, and never reveals them. */
class ConfigOperator {
  readonly #context: OperationContext
  #service: ConfigService | undefined

  constructor(context: OperationContext) {
    this.#context = context
  }

  /** Creates the service on first use. Throws for as long as the master keys cannot be read. */
  get service(): ConfigService {
    const { store, world } = this.#context
    this.#service ??= new ConfigService({
      store,
      world,
      secrets: this.#context.secrets(),
      accept: configRequirements.needs,
    })
    return this.#service
  }

  /** Awaits a change. If the configuration does not exist, adds the closest name to the `not-found` error. */
  async suggesting<T>(scope: string, changing: Promise<T>): Promise<T> {
    try {
      return await changing
    } catch (error) {
      if (!isAlthingError(error, 'not-found')) throw error
      throw refusal('not-found', error.message + (await scopeSuggestion(this.#context, scope)), error.details)
    }
  }

  /** The write options, with the author's name. Throws `invalid-argument` if there is no author. */
  signed({ author, message, expectedVersion }: Signature, { timeoutMs }: CallOptions): ConfigWriteOptions {
    const name = this.#context.signer(author)
    if (name === undefined)
      throw invalidArgument('author', author, 'the name of the author, 1..128 characters')
    return { author: name, message, expectedVersion, timeoutMs }
  }
}

/** A "did you mean" hint. It is empty if the configuration exists, or if the caller may not list the others. */
export async function scopeSuggestion({ store }: OperationContext, scope: string): Promise<string> {
  const request = { ...currentRange, keysOnly: true, skipCount: true, limit: 1_000 }
  const reply = await store.range(request).catch(ifError('permission-denied'))
  const scopes = reply?.kvs.map(({ key }) => scopeOfCurrentKey(key)) ?? []
  return scopes.includes(scope) ? '' : didYouMean(scope, scopes)
}

const { read, change } = operationsOn((context) => new ConfigOperator(context))

/** Common to all changes. They may carry secrets, so they skip the audit log. The history records their authors. */
const commonToChanges = {
  answer: configDocument,
  isAudited: false,
  show: ({ latest, staged }: ConfigDocument) =>
    staged === undefined
      ? `version ${latest}\n`
      : `version ${latest}, staged for ${staged.share} % of the instances\n`,
} as const
const maxBodyBytes = 1_024 * 1_024
const maxSmallBodyBytes = 64 * 1_024

const endOfRelease = (end: 'promote' | 'abort', summary: string) =>
  change({
    ...commonToChanges,
    http: `POST /config/{scope}/${end}`,
    id: `${end}ConfigRelease`,
    summary,
    input: { scope, ...signature },
    bytesMax: maxSmallBodyBytes,
    run: async (config, { scope, ...rest }, call) =>
      config.suggesting(scope, config.service[end](scope, config.signed(rest, call))),
  })

export const operations = {
  list: read({
    id: 'listConfigs',
    summary: 'list all configuration scopes, starting with the global layer',
    answer: z.array(scopeSummary),
    show: formatScopes,
    run: async (config, _, call) => config.service.list(call),
  }),
  get: read({
    http: 'GET /config/{scope}',
    id: 'getConfig',
    summary: 'show the stable version, staged version and schema of a scope',
    input: { scope },
    answer: configDocument,
    run: async (config, { scope }, call) => config.service.get(scope, call),
  }),
  effective: read({
    http: 'GET /config/{scope}/effective',
    id: 'getEffectiveConfig',
    summary: 'show the merged values of a service or instance, and the layer that each comes from',
    input: {
      scope,
      instance: z.string().optional(),
      labels: labelsField.optional().describe('labels of the instance: name=value,name=value'),
    },
    answer: effectiveConfig,
    run: async (config, { scope, ...who }, call) => config.service.effective(scope, { ...call, ...who }),
  }),
  instances: read({
    http: 'GET /config/{scope}/instances',
    id: 'listConfigInstances',
    summary: 'list the version that each instance reports; the scope * covers all services',
    input: { scope },
    answer: z.array(instanceReport),
    show: formatInstances,
    run: async (config, { scope }, call) => config.service.instances(scope, call),
  }),
  history: read({
    http: 'GET /config/{scope}/history',
    id: 'getConfigHistory',
    summary: 'list the versions of a scope with author, time and message, newest first',
    input: {
      scope,
      limit: wholeFrom(0).optional().describe('maximum number of versions, from 1 to 1000 (default 20)'),
      before: wholeFrom(0).optional().describe('list only versions older than this version number'),
    },
    answer: z.array(historyItem),
    show: formatHistory,
    run: async (config, { scope, ...page }, call) => config.service.history(scope, { ...call, ...page }),
  }),
  version: read({
    http: 'GET /config/{scope}/versions/{version}',
    id: 'getConfigVersion',
    summary: 'show one version with its values; fails with `not-found` if it is no longer retained',
    input: { scope, version: wholeFrom(0) },
    answer: configVersion,
    run: async (config, { scope, version }, call) => config.service.version(scope, version, call),
  }),
  diff: read({
    http: 'GET /config/{scope}/diff',
    id: 'diffConfig',
    summary: 'compare two versions; version 0 is the empty configuration',
    input: { scope, from: wholeFrom(0), to: wholeFrom(0) },
    answer: z.array(configDifference),
    run: async (config, { scope, from, to }, call) => config.service.diff(scope, from, to, call),
  }),
  change: change({
    ...commonToChanges,
    http: 'POST /config/{scope}/change',
    id: 'changeConfig',
    summary: 'set and remove values atomically, in one new version',
    description:
      'A value that does not fit the schema is refused: `details.field` names it, `details.issues` lists every violation. Secrets need the master keys in the environment of the node.',
    input: {
      scope,
      set: z.record(z.string(), z.unknown()).optional(),
      unset: z.array(z.string()).optional(),
      secret: z.array(z.string()).optional().describe('keys in `set` whose values are encrypted as secrets'),
      instance: optional.string("change the overrides of this instance instead of the service's values"),
      release,
      ...signature,
    },
    bytesMax: maxBodyBytes,
    run: async (config, { scope, set, unset, secret, instance, release, ...rest }, call) =>
      config.suggesting(
        scope,
        config.service.change(
          scope,
          { set, unset, secret, instance },
          { ...config.signed(rest, call), release },
        ),
      ),
  }),
  schema: change({
    ...commonToChanges,
    http: 'PUT /config/{scope}/schema',
    id: 'setConfigSchema',
    summary: 'set or remove the JSON Schema (2020-12) that validates later writes',
    input: { scope, schema: z.record(z.string(), z.unknown()).nullable(), ...signature },
    bytesMax: maxBodyBytes,
    run: async (config, { scope, schema, ...rest }, call) =>
      config.service.setSchema(scope, (schema ?? undefined) as JsonSchema, config.signed(rest, call)),
  }),
  rollback: change({
    ...commonToChanges,
    http: 'POST /config/{scope}/rollback',
    id: 'rollbackConfig',
    summary: 'restore the values and secrets of an older version, as a new version',
    input: { scope, to: wholeFrom(1), release, ...signature },
    bytesMax: maxSmallBodyBytes,
    run: async (config, { scope, to, release, ...rest }, call) =>
      config.suggesting(scope, config.service.rollback(scope, to, { ...config.signed(rest, call), release })),
  }),
  release: change({
    ...commonToChanges,
    http: 'POST /config/{scope}/release',
    id: 'widenConfigRelease',
    summary: 'release the staged version to more instances; a release cannot shrink',
    input: { scope, ...releaseRule, ...signature },
    bytesMax: maxSmallBodyBytes,
    run: async (config, { scope, share, match, ...rest }, call) =>
      config.suggesting(scope, config.service.release(scope, { share, match }, config.signed(rest, call))),
  }),
  promote: endOfRelease('promote', 'finish a staged rollout: release the staged version to all instances'),
  abort: endOfRelease(
    'abort',
    'withdraw the staged version, and republish the stable values as a new version',
  ),
}
