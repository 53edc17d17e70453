import { type GatewayKind, timeouts } from './gateways.ts'
import { type ProxySetup, rivalGateway } from './rival-gateway.ts'

/** Hashes the user id, and reloads gracefully when the workers change. */
export function nginx(): GatewayKind {
  return rivalGateway({
    command: 'nginx',
    name: (version) => ({ en: `nginx ${version}, consistent hashing`, zh: `nginx ${version}，一致性哈希` }),
    args: (file) => ['-c', file, '-e', 'stderr'],
    configuration,
    update: (_, { child }) => void child.kill('SIGHUP'),
  })
}

function configuration({ folder, address, upstreams }: ProxySetup): string {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
  return `daemon off;
worker_processes 1;
pid ${folder}/pid;
error_log stderr crit;
events { worker_connections 4096; }
http {
  access_log off;
  ${temporary.map((name) => `${name}_temp_path ${folder}/${name};`).join('\n  ')}
  map $http_upgrade $connection_upgrade { default upgrade; '' ''; }
  upstream shop {
    hash $http_x_user_id consistent;
    ${upstreams.map((each) => `server ${each} max_fails=5 fail_timeout=${timeouts.hangAfter};`).join('\n    ')}
    keepalive 64;
    keepalive_timeout 4s; # Node.js closes idle connections after 5 s.
  }
  server {
    listen ${address};
    proxy_http_version 1.1;
    proxy_set_header Upgrade $http_upgrade;
    proxy_set_header Connection $connection_upgrade;
    proxy_connect_timeout ${timeouts.hedgeAfter};
    proxy_next_upstream error timeout;
    if ($http_upgrade) { rewrite ^ /websocket last; }
    location / { proxy_pass http://shop; proxy_read_timeout ${timeouts.hedgeAfter}; }
    location /websocket { proxy_pass http://shop; proxy_read_timeout ${timeouts.hangAfter}; }
  }
}
`
}
