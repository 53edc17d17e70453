import { z } from 'zod'
import type { MemberAnswer } from '../../../server/diagnosis/member-answer.ts'
import { nodeVersions, workerVersions } from '../../diagnosis/process-versions.ts'
import { plainRoute, type Route } from '../../../server/http/route.ts'
import { callTimeoutMs, type StoreContext } from '../../../server/http/store-context.ts'

const processVersion = z.object({
  name: z.string(),
  version: z.string().nullable().describe('null if the process is too old to say'),
  roles: z.array(z.object({ kind: z.string(), name: z.string() })),
})

/** The route that lists the versions of all processes. A console outside the nodes passes no `askMembers`. */
export function versionRoute(http: StoreContext, askMembers?: () => Promise<readonly MemberAnswer[]>): Route {
  return plainRoute({
    at: 'GET /api/v1/versions',
    access: 'overview',
    id: 'getVersions',
    tag: 'system',
    summary: 'Lists the version of Althing that each node, actor host and worker runs',
    answer: { json: z.object({ processes: z.array(processVersion) }) },
    handle: async () => {
      const [members = [], workers] = await Promise.all([
        askMembers?.(),
        workerVersions(http.store, { timeoutMs: callTimeoutMs }),
      ])
      return { processes: [...nodeVersions(members), ...workers] }
    },
  })
}
