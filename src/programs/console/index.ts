export type {
  ConsoleOptions,
  ConsolePermission,
  FetchConsoleOptions,
  MountConsoleOptions,
  ServeConsoleOptions,
} from './console-options.ts'
export {
  expressConsole,
  fastifyConsole,
  fetchConsole,
  honoConsole,
  mountNestConsole,
} from './framework-consoles.ts'
export { type ConsoleServer, serveConsole } from './serve-console.ts'
