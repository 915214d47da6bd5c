// A PLC on node-opcua, with the nodes, options and events of asyncua_plc.py.
const ua = require("node-opcua");

const options = JSON.parse(process.argv[2]);
process.stdin.on("end", () => process.exit()).resume();

function addPlant(space) {
  const plant = space.registerNamespace("urn:plant");
  const folders = {};
  const add = (path, dataType, value, accessLevel = "CurrentRead") => {
    const [folder, browseName] = path.split(".");
    folders[folder] ??= plant.addObject({ organizedBy: space.rootFolder.objects, nodeId: `s=${folder}`, browseName: folder });
    const isArray = value instanceof Float64Array;
    const node = plant.addVariable({
      componentOf: folders[folder], nodeId: `s=${path}`, browseName, accessLevel, userAccessLevel: accessLevel,
      dataType: dataType === "ExtensionObject" ? "Range" : dataType, valueRank: isArray ? 1 : -1,
    });
    node.setValueFromSource({ dataType, value, arrayType: ua.VariantArrayType[isArray ? "Array" : "Scalar"] });
    return node;
  };

  plant.addVariable({
    propertyOf: add("Press.Pressure", "Float", 4.2),
    browseName: { name: "EngineeringUnits", namespaceIndex: 0 },
    dataType: "EUInformation",
    value: { dataType: "ExtensionObject", value: ua.standardUnits.bar },
  });
  for (const node of [...options.writable, ["Odd.Count", "UInt64", [0xffffffff, 0xffffffff]]]) {
    add(...node, "CurrentRead | CurrentWrite");
  }

  add("Odd.Time", "DateTime", new Date("2020-01-02"));
  add("Odd.Range", "ExtensionObject", new ua.Range({ low: 0, high: 1 }));
  add("Odd.Nan", "Double", NaN);
  add("Odd.Empty", "Double", new Float64Array(0));
  add("Odd.Curve", "Double", new Float64Array(2000).fill(1.5));
  add("Odd.Huge", "Double", new Float64Array(200000).fill(1.5));
  add("Odd.Stale", "Double", 1).setValueFromSource({ dataType: "Double", value: 1 }, ua.StatusCodes.UncertainLastUsableValue);
  for (let number = 0; number < (options.many ?? 0); number++) add(`Many.N${number}`, "Double", number + 0.5);
}

async function main() {
  const server = new ua.OPCUAServer({
    host: "127.0.0.1",
    hostname: "localhost",
    port: options.port,
    certificateFile: "cert.pem",
    privateKeyFile: "key.pem",
    serverInfo: { applicationUri: "urn:plc" },
    serverCertificateManager: new ua.OPCUACertificateManager({ rootFolder: "pki", automaticallyAcceptUnknownCertificate: !options.is_strict }),
    securityPolicies: ["None", "Basic256Sha256", "Aes128_Sha256_RsaOaep", "Aes256_Sha256_RsaPss"].map((name) => ua.SecurityPolicy[name]),
    serverCapabilities: { operationLimits: { maxNodesPerRead: options.nodes_per_read ?? 0 } },
    defaultSecureTokenLifetime: options.lifetime_ms,
    userManager: {
      isValidUser(user, password) {
        const isValid = user === "gateway" && password === "s3cret";
        if (!isValid) console.log("denied");
        return isValid;
      },
    },
  });
  await server.initialize();

  const space = server.engine.addressSpace;
  if (options.has_decoy) {
    const value = { dataType: "Double", value: 666 };
    space.registerNamespace("urn:decoy").addVariable({ nodeId: "s=Press.Pressure", browseName: "Decoy", dataType: "Double", value });
  }
  addPlant(space);

  const events = { CreateSessionRequest: "session", CloseSessionRequest: "closed", WriteRequest: "write" };
  server.on("request", (request) => request.schema.name in events && console.log(events[request.schema.name]));
  await server.start();
  console.log("ready");
}

main();
