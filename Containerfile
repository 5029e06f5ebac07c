# The demo, built from source, for machines without Linux or Swift. packaging/kubernetes has the image of a real node.
#   docker build -t mesh-demo -f Containerfile .
#   docker run --rm -it --name mesh-demo -p 127.0.0.1:8080:18080 -p 127.0.0.1:15022:18022 mesh-demo
FROM swift:6.3-bookworm
WORKDIR /mesh-node
COPY scripts/install scripts/install
RUN scripts/install/packages make socat && scripts/install/libraries
COPY . .
RUN make build-demo
ENV PATH=/mesh-node/.build/bin:$PATH
EXPOSE 18080 18022
ENTRYPOINT ["packaging/demo-in-container"]
