export type {
  ConsoleOptions,
  ConsolePermission,
  MountConsoleOptions,
  ServeConsoleOptions,
} from './console-options.ts'
export { expressConsole, fastifyConsole, honoConsole, mountNestConsole } from './framework-consoles.ts'
export { type ConsoleServer, serveConsole } from './serve-console.ts'
