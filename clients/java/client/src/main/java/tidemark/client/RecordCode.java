package tidemark.client;

import java.io.DataInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.RecordComponent;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Reads the class file of a record (JVMS, chapters 4 and 6). If its constructor accepts no made-up
 * data, only its code shows that a component has no default.
 */
final class RecordCode {
  /** The length of each instruction, by its opcode; 0 if it varies. */
  private static final String LENGTHS =
      "1111111111111111232332222211111111111111111111111111112222211111"
          + "1111111111111111111111111111111111111111111111111111111111111111"
          + "1111311111111111111111111333333333333333320011111133333335532311"
          + "3311043355";

  private static final int ILOAD = 0x15;
  private static final int ILOAD_0 = 0x1a;
  private static final int ALOAD_0 = 0x2a;
  private static final int ISTORE = 0x36;
  private static final int ISTORE_0 = 0x3b;
  private static final int IINC = 0x84;
  private static final int PUTFIELD = 0xb5;

  private record Variable(int slot, int kind) {
    /** The first four slots have short forms of each instruction. */
    boolean isAt(byte[] code, int at, int longForm, int shortForm) {
      int opcode = code[at] & 0xff;
      return slot < 4
          ? opcode == shortForm + 4 * kind + slot
          : opcode == longForm + kind && (code[at + 1] & 0xff) == slot;
    }
  }

  private RecordCode() {}

  /** Whether the constructor certainly stores this argument as it is. */
  static boolean keeps(Class<?> type, String component) {
    int slot = 1;
    for (RecordComponent each :
        type.isRecord() ? type.getRecordComponents() : new RecordComponent[0]) {
      if (each.getName().equals(component)) {
        return keeps(constructorOf(type), new Variable(slot, kindOf(each.getType())));
      }
      slot += each.getType() == long.class || each.getType() == double.class ? 2 : 1;
    }
    return false;
  }

  /** It never assigns the argument, and has {@code this.field = argument}. */
  private static boolean keeps(byte[] code, Variable argument) {
    boolean isStored = false;
    boolean followsThis = false;
    for (int at = 0; at < code.length; ) {
      int opcode = code[at] & 0xff;
      int length = opcode < LENGTHS.length() ? LENGTHS.charAt(opcode) - '0' : 0;
      if (length == 0
          || argument.isAt(code, at, ISTORE, ISTORE_0)
          || (opcode == IINC && (code[at + 1] & 0xff) == argument.slot)) {
        return false;
      }
      isStored |=
          followsThis
              && argument.isAt(code, at, ILOAD, ILOAD_0)
              && (code[at + length] & 0xff) == PUTFIELD;
      followsThis = opcode == ALOAD_0;
      at += length;
    }
    return isStored;
  }

  /** Instructions come in the order int, long, float, double, reference. */
  private static int kindOf(Class<?> type) {
    return type.isPrimitive()
        ? List.of(long.class, float.class, double.class).indexOf(type) + 1
        : 4;
  }

  /** The instructions of the canonical constructor; none if they cannot be read. */
  private static byte[] constructorOf(Class<?> type) {
    String descriptor =
        Stream.of(type.getRecordComponents())
            .map(component -> component.getType().descriptorString())
            .collect(Collectors.joining("", "(", ")V"));
    try (InputStream file =
        type.getResourceAsStream("/" + type.getName().replace('.', '/') + ".class")) {
      return file == null ? new byte[0] : codeOf(new DataInputStream(file), "<init>" + descriptor);
    } catch (IOException unreadable) {
      return new byte[0];
    }
  }

  private static byte[] codeOf(DataInputStream in, String method) throws IOException {
    in.skipNBytes(8);
    var texts = new String[in.readUnsignedShort()];
    for (int index = 1; index < texts.length; index++) {
      switch (in.readUnsignedByte()) {
        case 1 -> texts[index] = in.readUTF();
        case 7, 8, 16, 19, 20 -> in.skipNBytes(2);
        case 15 -> in.skipNBytes(3);
        case 3, 4, 9, 10, 11, 12, 17, 18 -> in.skipNBytes(4);
        case 5, 6 -> {
          in.skipNBytes(8);
          index++;
        }
        default -> throw new IOException("the class file has an unknown kind of constant");
      }
    }
    in.skipNBytes(6);
    in.skipNBytes(2L * in.readUnsignedShort());
    // The fields, and then the methods.
    for (int table = 0; table < 2; table++) {
      for (int members = in.readUnsignedShort(); members > 0; members--) {
        in.skipNBytes(2);
        String member = texts[in.readUnsignedShort()] + texts[in.readUnsignedShort()];
        for (int attributes = in.readUnsignedShort(); attributes > 0; attributes--) {
          String attribute = texts[in.readUnsignedShort()];
          int length = in.readInt();
          if (member.equals(method) && attribute.equals("Code")) {
            in.skipNBytes(4);
            return in.readNBytes(in.readInt());
          }
          in.skipNBytes(length);
        }
      }
    }
    return new byte[0];
  }
}
