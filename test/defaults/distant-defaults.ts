import ts from 'typescript-5'
import { isOperation, lastName } from './value-flow.ts'

/**
 * Defaults that apply too far from their option to be followed, such as on a server or after a stored record is read. Each row names the
 * block, layer or file, and the variable that holds the value there. The value itself still comes from the code.
 */
export const distantDefaults: Readonly<Record<string, readonly string[]>> = {
  'actors beatsMs': ['ActorHostOptions.linger'],
  'actors actorDefaults.attempts': ['ActorsOptions.attempts'],
  'actors actorDefaults.backoff': ['ActorsOptions.backoff'],
  'actors actorDefaults.callMs': ['ActorCallOptions.timeout'],
  'actors actorDefaults.keepKeysFor': ['ActorsOptions.keepKeysFor'],
  'actors defaultPartitions': ['ActorsOptions.partitions'],
  'cache memoryCacheDefaults.maxEntries': ['MemoryOptions.maxEntries'],
  'cache memoryCacheDefaults.policy': ['MemoryOptions.policy'],
  'cron cronDefaults.missed': [
    'ScheduleOptions.missed',
    'RepeatOption.missed',
    'RepeatedStartOptions.missed',
  ],
  'cron cronDefaults.maxMissed': [
    'ScheduleOptions.maxMissed',
    'RepeatOption.maxMissed',
    'RepeatedStartOptions.maxMissed',
  ],
  'cron cronDefaults.attempts': ['ScheduleOptions.attempts'],
  'cron cronDefaults.delivery': ['ScheduleOptions.delivery'],
  'cron cronDefaults.maxHistory': ['ScheduleOptions.maxHistory'],
  'cron cronDefaults.maxRuns': ['ScheduleOptions.maxRuns'],
  'cron cronDefaults.overlap': ['ScheduleOptions.overlap'],
  'cron cronDefaults.startWithin': ['ScheduleOptions.startWithin'],
  'cron cronDefaults.timeZone': ['ScheduleOptions.timeZone'],
  'cron cronDefaults.ttl': ['ScheduleOptions.ttl'],
  'dev-command --port': ['althing dev --port'],
  'dev-command --http-port': ['althing dev --http-port'],
  'cluster cacheBytesDefault': [
    'ClusterNodeOptions.store.cacheBytes',
    'LocalStoreOptions.cacheBytes',
    'OpenOptions.cacheBytes',
  ],
  'cluster defaultTimeoutMs': ['OpenOptions.timeout'],
  'cluster diskQuotaBytes': ['ClusterNodeOptions.store.bounds.quotaBytes'],
  'cluster invitationMsDefault': ['althing member add --valid-for', 'althing member replace --valid-for'],
  'history-policy keepMs': [
    'ClusterNodeOptions.store.keepMs',
    'LocalStoreOptions.keepMs',
    'PostgresStoreOptions.keepMs',
  ],
  'history-policy keepRevisions': [
    'ClusterNodeOptions.keepRevisions',
    'LocalStoreOptions.keepRevisions',
    'PostgresStoreOptions.keepRevisions',
  ],
  'cluster minInSyncDefault': ['althing group create --min-in-sync'],
  'cluster-protocol name': ['ClusterNodeOptions.protocol'],
  'group-registry protocol': ['althing group create --protocol'],
  'compute defaultNeeds.memory': ['ResourceOptions.memory'],
  'compute defaultSettings.localityWaitMs': ['SchedulerOptions.localityWait'],
  'compute defaultSettings.patienceMs': ['SchedulerOptions.reserveAfter'],
  'compute defaultSettings.placement': ['SchedulerOptions.placement'],
  'compute defaultSettings.policy': ['SchedulerOptions.policy'],
  'compute defaultSettings.preempt': ['SchedulerOptions.preempt'],
  'endpoints usualPorts.etcd': ['althing dev --etcd', 'althing up --etcd'],
  'endpoints usualPorts.zookeeper': ['althing dev --zookeeper', 'althing up --zookeeper'],
  'ids #label': ['IdServiceOptions.label'],
  'ids snowflakeDefaults.maxClockBack': ['SnowflakeTimeOptions.maxClockBack'],
  'ids snowflakeDefaults.maxAhead': ['SnowflakeTimeOptions.maxAhead'],
  'ids snowflakeDefaults.reserve': ['SnowflakeTimeOptions.reserve'],
  'ids snowflakeDefaults.maxSpin': ['SnowflakeTimeOptions.maxSpin'],
  'retry-policy patientRetries.attempts': ['QueueOptions.attempts'],
  'queue-settings defaultKeepMs': ['QueueOptions.keepFor'],
  'queue-settings minResults': ['QueueOptions.results.max'],
  'config defaultMaxHistory': ['ConfigServiceOptions.maxHistory'],
  'workflows defaultParkAfter': ['WorkflowOptions.parkAfter'],
  'queues lossesMax': ['JobOptions.maxLosses'],
  'local-cluster protocol': ['althing up --protocol'],
  'changes priority': ['MessageOptions.priority'],
  'shrink timeLimitMs': ['ExplainOptions.timeLimitMs'],
  'stream-options maxAhead': ['SourceOptions.maxAhead'],
  'workflows stopTimeouts': ['WorkflowContext.step(3).stopTimeout'],
  'demo-command defaultPictures': ['althing demo --pictures'],
  'after-failure defaultBackoff': ['StepOptions.backoff'],
  'after-failure retryForMs': ['WorkflowStepOptions.retryFor'],
  'retention usualKeepMs': ['StartOptions.keepFor'],
  'actor-listing limit': ['ActorPeekIdsOptions.limit'],
}

export const notFound = 'not found'

/** What this node gives to a variable or field, with its name. A call such as `portFor('--port', given, 7400)` is named after its flag. */
export function namedValue(node: ts.Node): { name?: string; node: ts.Node } | undefined {
  const at = (target: ts.Node, value?: ts.Node) => value && { name: lastName(target), node: value }
  if (ts.isVariableDeclaration(node) || ts.isBindingElement(node) || ts.isPropertyAssignment(node))
    return at(node.name, node.initializer)
  if (isOperation(node, '=')) return at(node.left, node.right)
  const [flag, , usual] = ts.isCallExpression(node) ? node.arguments : []
  return flag && usual && ts.isStringLiteral(flag) && flag.text.startsWith('--')
    ? { name: flag.text, node: usual }
    : undefined
}
