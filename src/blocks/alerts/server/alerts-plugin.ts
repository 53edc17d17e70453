import type { HttpPlugin } from '../../../server/http/http-plugin.ts'
import { nodeSecrets } from '../../config/adapters/config-keys.ts'
import { AlertWatch } from './alert-watch.ts'
import { sampleCalls, samplesOfAll } from './cluster-samples.ts'
import { startConsoleAlerts } from './console-alerts.ts'

/** Starts the evaluation of alert rules on each node, or in a standalone console. */
export const plugin: HttpPlugin = {
  startInConsole: startConsoleAlerts,
  watchMetrics: (here, { store, members }, { world, node, clusterId, alertsEveryMs }) => {
    node.operators.register(sampleCalls(here))
    return new AlertWatch({
      store,
      world,
      clusterId,
      secrets: nodeSecrets,
      node: node.id,
      leader: () => node.host.group.leader,
      everyMs: alertsEveryMs,
      samples: (names) => samplesOfAll({ ownId: node.id, members, here }, names),
    })
  },
}
