using System.Globalization;
using DurableTask.Core;
using DurableTask.Core.Serializing;
using Google.Protobuf.WellKnownTypes;
using P = Longhaul.Protocol;

namespace Longhaul.DurableTask.History;

/// <summary>
/// Converts failures. With <c>ErrorPropagationMode.SerializeExceptions</c>, the framework's default, a failure is a reason and a
/// serialized exception. In the protocol, these are failure details without a type, with the exception as stack trace.
/// </summary>
static class Failures
{
    public static P.TaskFailureDetails FromReason(string? reason, string? exception) =>
        new() { ErrorMessage = reason ?? "", StackTrace = exception };

    /// <summary>
    /// Returns the serialized exception of a failure. Those of the server and of SDKs have none. For a turn, one is created, because
    /// orchestrators in the process of the Functions host take the message from it, and would report an empty one.
    /// </summary>
    public static string? ExceptionOf(P.TaskFailureDetails? wire, bool forTurn) => wire switch
    {
        { ErrorType: "" } => wire.StackTrace,
        not null when forTurn => JsonDataConverter.Default.Serialize(new InvalidOperationException(wire.ErrorMessage)),
        _ => null,
    };

    public static P.TaskFailureDetails? ToWire(this FailureDetails? failure)
    {
        if (failure == null)
        {
            return null;
        }
        var wire = new P.TaskFailureDetails
        {
            ErrorType = failure.ErrorType,
            ErrorMessage = failure.ErrorMessage ?? "",
            StackTrace = failure.StackTrace,
            InnerFailure = failure.InnerFailure.ToWire(),
            IsNonRetriable = failure.IsNonRetriable,
        };
        foreach (var (name, value) in failure.Properties ?? new Dictionary<string, object?>())
        {
            wire.Properties[name] = ToWire(value);
        }
        return wire;
    }

    public static FailureDetails? FromWire(this P.TaskFailureDetails? wire) => wire is null or { ErrorType: "" }
        ? null
        : new FailureDetails(
            wire.ErrorType,
            wire.ErrorMessage,
            wire.StackTrace,
            wire.InnerFailure.FromWire(),
            wire.IsNonRetriable,
            wire.Properties.Count == 0 ? null : wire.Properties.ToDictionary(it => it.Key, it => FromWire(it.Value)));

    static Value ToWire(object? value) => value switch
    {
        null => Value.ForNull(),
        bool it => Value.ForBool(it),
        sbyte or byte or short or ushort or int or uint or long or float or double =>
            Value.ForNumber(Convert.ToDouble(value, CultureInfo.InvariantCulture)),
        _ => Value.ForString(Convert.ToString(value, CultureInfo.InvariantCulture) ?? ""),
    };

    static object? FromWire(Value value) => value.KindCase switch
    {
        Value.KindOneofCase.BoolValue => value.BoolValue,
        Value.KindOneofCase.NumberValue => value.NumberValue,
        Value.KindOneofCase.StringValue => value.StringValue,
        _ => null,
    };
}
