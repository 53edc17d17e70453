// The operator commands for sessions, served by the CLI and the HTTP API.
import { z } from 'zod'
import { formatColumns, formatList } from '../../core/base/format-table.ts'
import { type Describes, operationsOn } from '../../core/block/operation.ts'
import { namedObject, optional, text, whole, wholeFrom } from '../../core/block/operation-fields.ts'
import {
  type SessionCount,
  SessionOverview,
  type SessionWorker,
  type ShownSession,
} from './session-overview.ts'

export const about = 'show which worker has which WebSocket session, and move them'

const sessionCount = namedObject('SessionCount', {
  name: z.string(),
  sessions: whole.describe('number of sessions that workers hold now'),
}) satisfies Describes<SessionCount>

const shownSession = namedObject('Session', {
  id: z.string(),
  user: z.string().nullable(),
  worker: z.string(),
  program: z.string().describe('process that runs the worker'),
  sinceMs: z.number().describe('when the worker took ownership of the session'),
}) satisfies Describes<ShownSession>

const sessionWorker = namedObject('SessionWorker', {
  worker: z.string(),
  program: z.string().describe('process that runs the worker'),
  sessions: whole,
}) satisfies Describes<SessionWorker>

const name = text(256).describe('name under which the application opened the sessions')
const { read, change } = operationsOn(({ store }) => new SessionOverview(store))

export const operations = {
  list: read({
    summary: 'show the number of open WebSocket sessions for each session name',
    answer: z.array(sessionCount),
    run: (sessions, _, call) => sessions.list(call),
    show: (counts) => formatList(counts, 'there are no sessions\n', { NAME: 'name', SESSIONS: 'sessions' }),
  }),
  show: read({
    http: 'GET /sessions/{name}',
    summary: 'show sessions with their users and workers',
    input: {
      name,
      limit: wholeFrom(1, 1_000).default(100).describe('maximum number of sessions to show'),
      after: optional.text(64, 'continue the list after this session id'),
    },
    answer: z.array(shownSession),
    run: (sessions, { name, limit, after }, call) => sessions.sessions(name, { limit, after }, call),
    show: (sessions) =>
      formatColumns(sessions, {
        ID: 'id',
        USER: ({ user }) => user ?? '',
        WORKER: 'worker',
        PROGRAM: 'program',
      }),
  }),
  move: change({
    http: 'POST /sessions/{name}/{id}/move',
    summary:
      "disconnect a session's client, so that the session moves to the worker that the client reconnects to",
    input: { name, id: text(64).describe('id of the session') },
    answer: shownSession,
    run: (sessions, { name, id }, call) => sessions.move(name, id, call),
  }),
  workers: read({
    http: 'GET /sessions/{name}/workers',
    summary: 'show how many sessions each worker has',
    input: { name },
    answer: z.array(sessionWorker),
    run: (sessions, { name }, call) => sessions.workers(name, call),
    show: (workers) => formatColumns(workers, { WORKER: 'worker', PROGRAM: 'program', SESSIONS: 'sessions' }),
  }),
  moveAll: change({
    http: 'POST /sessions/{name}/workers/{worker}/move',
    summary: 'move all sessions off a worker within 10 s, by making their clients reconnect',
    input: { name, worker: text(64).describe('id of the worker, as listed by `althing sessions workers`') },
    answer: sessionWorker,
    run: (sessions, { name, worker }, call) => sessions.moveAll(name, worker, call),
  }),
}
