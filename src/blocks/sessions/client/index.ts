// The session client, for browsers and other runtimes. It imports no other package, and nothing from Node.js.
export {
  SessionCloseEvent,
  SessionConnectionEvent,
  SessionMessageEvent,
  SessionRestartEvent,
} from './session-events.ts'
export { type PlainSocket, SessionSocket, type SessionSocketOptions } from './session-socket.ts'
