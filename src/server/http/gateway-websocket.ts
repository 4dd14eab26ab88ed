/**
 * The JSON gateway over WebSocket, for clients that cannot read a streamed HTTP response. All gateway paths accept it.
 */
import type { Duplex } from 'node:stream';
import type { HttpRequest } from '../../wire/http/http.ts';
import { acceptWebSocket, refuseUpgrade } from '../../wire/http/websocket.ts';
import { JsonGateway } from './gateway.ts';

/** Takes over the socket of an upgrade request for one of the gateway's paths. */
export function upgradeGatewayWebSocket(
  gateway: JsonGateway,
  request: HttpRequest,
  socket: Duplex,
  head: Uint8Array,
): void {
  if (!JsonGateway.owns(request.path)) {
    refuseUpgrade(socket, '404 Not Found');
    return;
  }
  acceptWebSocket(request, socket, head, {
    handler: (request, response) => gateway.handle(request, response),
    bytesMax: gateway.bodyBytesMax,
    single: gateway.route(request.path)?.requestStream !== true,
  });
}
